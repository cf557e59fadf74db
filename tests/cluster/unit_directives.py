# SPDX-License-Identifier: Apache-2.0
#
# What each directive that hardens a unit of packaging/systemd takes away: a command that root can
# do in a service without it, and cannot in one that has it and nothing else. So a directive that is
# ignored is found, and one that is written into a unit must have its line here.
"""Directives of systemd, one by one."""

import re

from harness import ROOT, commands

UNITS = ('metaring-node.service', 'metaring-node@.service', 'metaring-fuse@.service',
         'metaring-zookeeper.service')
# Of a unit's section [Service] these say how it starts, runs and ends, which other tests show.
LIFE = {'Type', 'ExecStart', 'ExecReload', 'OOMPolicy', 'EnvironmentFile', 'Environment', 'User',
        'Group', 'StateDirectory', 'StateDirectoryMode', 'TimeoutStartSec', 'TimeoutStopSec',
        'WatchdogSec', 'KillMode', 'Restart', 'RestartSec', 'RestartPreventExitStatus'}
# What cannot be shown by a command, and why it is there.
SAID = {
    'DeviceAllow': 'it gives one back that DevicePolicy takes',
    'RemoveIPC': 'there is none: PrivateIPC takes it with the namespace',
    'SystemCallArchitectures': 'it is about programs of another architecture',
    'SystemCallErrorNumber': 'how SystemCallFilter refuses',
}
_SAME_NAMESPACE = '[ /proc/self/ns/%s -ef /proc/1/ns/%s ]'
_CAN = 'setpriv --dump | grep -q "^Capability bounding set:.*%s"'
_MAP_CODE = """/usr/bin/python3 -c 'import mmap
mmap.mmap(-1, 4096, prot=mmap.PROT_WRITE | mmap.PROT_EXEC)'"""
TAKEN = {
    'CapabilityBoundingSet': _CAN % 'sys_module',
    'DevicePolicy': 'head -c 0 /dev/fuse',
    'LimitNOFILE': '[ "$(ulimit -n)" -le 1024 ]',
    'LockPersonality': 'setarch --addr-no-randomize true',
    'MemoryDenyWriteExecute': _MAP_CODE,
    'NoNewPrivileges': 'setpriv --dump | grep -q "^no_new_privs: 0"',
    'PrivateDevices': '[ -e /dev/fuse ]',
    'PrivateIPC': _SAME_NAMESPACE % ('ipc', 'ipc'),
    'PrivateTmp': '[ -e /tmp/of-others ]',
    'PrivateUsers': 'grep -q 4294967295 /proc/self/uid_map',
    'ProcSubset': '[ -e /proc/meminfo ]',
    'ProtectClock': _CAN % 'sys_time',
    'ProtectControlGroups': '[ -w /sys/fs/cgroup ]',
    'ProtectHome': '[ -e /root/.bashrc ]',
    'ProtectHostname': _SAME_NAMESPACE % ('uts', 'uts'),
    'ProtectKernelLogs': _CAN % 'syslog',
    'ProtectKernelModules': _CAN % 'sys_module',
    'ProtectKernelTunables': '[ -w /proc/sys/kernel/domainname ]',
    'ProtectProc': 'setpriv --reuid 1 --regid 1 --clear-groups [ -e /proc/1 ]',
    'ProtectSystem': '[ -w /etc ]',
    'RestrictAddressFamilies': 'ip link',
    'RestrictNamespaces': 'unshare --uts true',
    'RestrictRealtime': 'chrt --fifo 1 true',
    'RestrictSUIDSGID': 'touch /tmp/program && chmod u+s /tmp/program',
    'SystemCallFilter': 'dmesg --syslog >/dev/null',
    'SystemCallFilter=~@privileged @resources': 'chrt --batch 0 true',
    'UMask': '[ "$(umask)" = 0022 ]',
}


def hardening():
    """(directive, value) of all units, without those of LIFE and SAID."""
    found = set()
    for unit in UNITS:
        text = (ROOT / 'packaging/systemd' / unit).read_text()
        service = text.partition('[Service]\n')[2].partition('\n[')[0]
        found.update(re.findall(r'^(\w+)=(.*)$', service, re.M))
    return sorted((name, value) for name, value in found if name not in LIFE | SAID.keys())


def fstab_command():
    """A script that prints the manual's line for /etc/fstab."""
    _, mount = commands('Mount at boot', 'docs/mounting.md')
    return re.search(r'^(options=.*) >>/etc/fstab$', mount, re.M | re.S)[1]


def command(name, value):
    """What `name`=`value` is to take away."""
    return TAKEN.get(f'{name}={value}') or TAKEN[name]
