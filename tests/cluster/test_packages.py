#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
#
# The Debian packages on clean machines with a real systemd: the commands of docs/install.md and of
# "Mount at boot" in docs/mounting.md, run as written; and a package's life from its installation to
# its purge. Nothing but the packages comes from here.
"""Debian packages, systemd units, mounts from fstab."""

import contextlib
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import tempfile
import unittest

import network
import unit_directives
from harness import IS_ROOT, ROOT, ClusterTest, commands, main, needs, run, wait_until
from machine import Machine, make_root
from releases import RELEASES, MissingCommit
from zookeeper_harness import ZooKeeper

BUILD = pathlib.Path(os.environ.get('METARING_BUILD', ROOT / 'build/release'))
# Where build-deb.sh has put packages that are to be tried as they are; else they are made of BUILD.
PACKAGES = os.environ.get('METARING_PACKAGES')
# Without it in the kernel a volume is mounted at the start, not at the first access.
HAS_AUTOFS = 'autofs' in pathlib.Path('/proc/filesystems').read_text()
OWN = ('metaring', 'libmetaring', 'python3-metaring')
NAMES = ('node-a', 'node-b', 'node-c')
# The manual copies certificates by scp: to a directory that all machines have, from where the test
# takes them to their machine.
SCP = """#!/bin/bash
for file in "${@:1:$#-1}"; do
  [[ ${!#} =~ ^root@(.*):(.*)$ ]]
  install -D -m "$(stat -c %a "$file")" "$file" \\
    "/mnt/${BASH_REMATCH[1]}/${BASH_REMATCH[2]}/${file##*/}"
done
"""
# It keeps one file open and creates others. It ends at the first call that fails.
WRITER = """mkdir /shared/$1
cd /shared/$1
exec 3>log
for ((n = 0; ; ++n)); do
  echo $n >&3
  echo $n >next
  sync log next
  mv next $n
  echo $n >>/run/$1
  sleep 0.05
done
"""


def field(package, name):
    return run('dpkg-deb', '--field', package, name).strip()


def dependencies(packages):
    """The names of what they need of Debian; of alternatives the first."""
    names = {name for package in packages
             for name in re.findall(r'(?:^|, )([\w.+-]+)', field(package, 'Depends'))}
    return sorted(name for name in names if not name.startswith(OWN))


def older(package, directory):
    """The same with a version before it and another text in its configuration."""
    content = directory / 'content'
    run('dpkg-deb', '--raw-extract', package, content)
    control = content / 'DEBIAN/control'
    control.write_text(re.sub(r'^Version: .*', 'Version: 0.0.1', control.read_text(), flags=re.M))
    with open(content / 'etc/metaring/kvnode.toml', 'a', encoding='utf-8') as sample:
        sample.write('# of an older version\n')
    run('dpkg-deb', '--build', '--root-owner-group', '-Znone', content, directory / 'older.deb')
    shutil.rmtree(content)


@unittest.skipUnless(IS_ROOT, 'only root can boot machines')
@needs('mmdebstrap')
class Packages(ClusterTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.work = pathlib.Path(tempfile.mkdtemp(prefix='metaring-packages-',
                                                 dir=os.environ.get('METARING_TEST_DIR')))
        cls.addClassCleanup(shutil.rmtree, cls.work)
        cls.work.chmod(0o755)
        cls.shared = cls.work / 'shared'
        if PACKAGES:
            shutil.copytree(PACKAGES, cls.shared)
        else:
            run(ROOT / 'packaging/build-deb.sh', '--build', BUILD, '--output', cls.shared)
        # The headers need a compiler; test_library uses them.
        packages = [path for path in cls.shared.glob('*.deb') if '-dev_' not in path.name]
        cls.root = cls.work / 'root'
        make_root(cls.root, ['systemd', 'systemd-sysv', 'dbus', 'iproute2',
                             *dependencies(packages)])
        scp = cls.root / 'usr/local/bin/scp'
        scp.write_text(SCP)
        scp.chmod(0o755)
        (cls.root / 'etc/apt/apt.conf.d/yes').write_text('APT::Get::Assume-Yes "true";\n')
        with open(cls.root / 'etc/hosts', 'a', encoding='utf-8') as hosts:
            hosts.write('127.0.0.1 localhost\n' + ''.join(f'{network.PREFIX}{number} {name}\n'
                                for number, name in enumerate(NAMES, 1)))

    def machines(self, *names):
        net = network.Network(self, len(names))
        machines = [Machine(self, self.root, name, host, self.shared)
                    for name, host in zip(names, net.hosts)]
        for machine in machines:
            machine.boot()
            self.addCleanup(lambda machine=machine: self.failed() and print(machine.run(
                'journalctl --no-pager -n 60', status=None), flush=True))
        return machines

    def copied(self, machines):
        """What was sent by scp arrives."""
        for machine in machines:
            sent = self.shared / machine.name
            if sent.exists():
                machine.run(f'cp -a /mnt/{machine.name}/. /')
                shutil.rmtree(sent)

    # --- manual ----------------------------------------------------------------------------------

    def installed_cluster(self, packages):
        """Three machines with a node each. The last two have mounted a volume at /shared."""
        machines = self.machines(*NAMES)
        first = machines[0]
        install, certificates, configure, make = commands('Install on three machines',
                                                          'docs/install.md')
        for machine in machines:
            machine.run(f'cd {packages}\n{install}')
        first.run(certificates)
        self.copied(machines)
        for number, machine in enumerate(machines, 1):
            machine.run(configure.replace('ID=1', f'ID={number}'))
        make, status, _ = make.partition('kvctl status')
        self.assertIn('nodes: 3', first.run(make))
        self.await_health(first, status)

        volume, mount = commands('Mount at boot', 'docs/mounting.md')
        first.run(volume)
        self.copied(machines)
        self.is_mounted_at_access(first)
        if not HAS_AUTOFS:
            mount = mount.replace(',x-systemd.automount', '')
        for machine in machines[1:]:
            machine.run(mount)
            self.await_mount(machine)
        return machines

    def test_three_machines_and_a_mount_at_boot_as_the_manual_says(self):
        first, second, third = self.installed_cluster('/mnt')
        second.run('echo hello >/shared/greeting')
        self.assertEqual(third.run('cat /shared/greeting'), 'hello\n')
        self.assertEqual(third.run('findmnt -t fuse.metaring -n -o SOURCE,TARGET').split(),
                         ['node-a,node-b,node-c:/home', '/shared'])
        self.assertRegex(third.run('df --output=source,fstype /shared'),
                         r'node-a,node-b,node-c:/home +fuse\.metaring')
        # Once is enough.
        third.run('mount -a')
        self.assertEqual(third.run('findmnt -t fuse.metaring -n -o TARGET'), '/shared\n')

        # The machine is switched off and on; its node and its mount are there without a word.
        third.power_off()
        second.run('echo again >>/shared/greeting')
        third.boot()
        self.await_mount(third)
        self.assertEqual(third.run('cat /shared/greeting'), 'hello\nagain\n')
        self.await_health(first, 'kvctl status')

    def test_packages_of_0_2_0_are_upgraded_under_a_running_mount(self):
        try:
            shutil.copytree(RELEASES['0.2.0'].packages(), self.shared / 'released')
        except MissingCommit as missing:
            self.skipTest(str(missing))
        machines = first, second, third = self.installed_cluster('/mnt/released')
        with self.writing(second, 'old', reader=third) as progress:
            for machine in machines:
                machine.run('echo "deb [trusted=yes] file:/mnt ./" >/etc/apt/sources.list\n'
                            'apt-get update\napt-get dist-upgrade')
                self.await_health(first, 'kvctl status')
                progress()
            self.assertIn('from version 2 to', first.run('kvctl cluster upgrade --yes'))
            self.assertIn('one last remount', second.run('fusefs upgrade /shared', status=1))
        second.run('systemctl restart shared.mount')
        with self.writing(second, 'new', reader=third):
            second.run('apt-get reinstall metaring-fuse\nfusefs upgrade /shared')
            wait_until(lambda: 'fusefs (deleted)' not in second.run(
                'readlink /proc/[0-9]*/exe', status=None), 'no process runs the replaced program')
        first.run('kvctl cluster verify')

    @contextlib.contextmanager
    def writing(self, machine, name, reader):
        """Runs WRITER, and yields a function that waits for it to go on."""
        def count():
            return int(machine.run(f'systemctl is-active -q {name}\nwc -l </run/{name}'))

        def progress():
            before = count()
            wait_until(lambda: count() > before + 5, 'the writer goes on')
        (self.shared / 'writer').write_text(WRITER)
        machine.run(f'touch /run/{name}\nsystemd-run --unit {name} bash -e /mnt/writer {name}')
        progress()
        yield progress
        progress()
        machine.run(f'systemctl stop {name}')
        acknowledged = machine.run(f'cat /run/{name}')
        for files in 'log', '$(ls -v [0-9]*)':
            stored = reader.run(f'cd /shared/{name}\ncat {files}')
            self.assertEqual(stored[:len(acknowledged)], acknowledged)

    @staticmethod
    def await_health(machine, status):
        """It is well when all replicas have followed."""
        said = ['']

        def is_well():
            said[0] = machine.run(status, status=None)
            return 'problem' not in said[0]
        try:
            wait_until(is_well, 'the cluster is well')
        except AssertionError as error:
            raise AssertionError(f'{error}; it says:\n{said[0]}') from None

    def is_mounted_at_access(self, machine):
        """What systemd makes of the manual's line, also where the kernel has no autofs."""
        made = machine.run(
            f'mkdir /tmp/units\ncd /tmp/units\n{unit_directives.fstab_command()} >fstab\n'
            'SYSTEMD_FSTAB=$PWD/fstab '
            '/lib/systemd/system-generators/systemd-fstab-generator . . .\n'
            'cat shared.mount shared.automount\nls -d remote-fs.target.*/*')
        for said in ('What=node-a,node-b,node-c:/home\nWhere=/shared\nType=metaring\n',
                     '[Automount]\nWhere=/shared\n',
                     # Not required: a start does not fail by it.
                     'remote-fs.target.wants/shared.automount\n'):
            self.assertIn(said, made)

    @staticmethod
    def await_mount(machine):
        """nofail: nothing waits for it, unless there is autofs."""
        if not HAS_AUTOFS:
            machine.run('timeout 120 sh -c "until mountpoint -q /shared; do sleep 0.1; done"')

    # --- one package, from the first day to the last ---------------------------------------------

    def test_a_machine_without_a_node_has_a_place_for_its_certificates(self):
        machine, = self.machines('node-a')
        machine.run('dpkg -i /mnt/metaring-fuse_*.deb\ntouch /etc/metaring/mount.toml')

    def test_a_nodes_package_is_installed_upgraded_removed_and_purged(self):
        machine, = self.machines('node-a')
        older(next(self.shared.glob('metaring-node_*.deb')), self.shared)
        machine.run('dpkg -i /mnt/older.deb /mnt/metaring-tools_*.deb')
        self.assertEqual(machine.run('systemctl is-active metaring-node', status=3), 'inactive\n')
        self.assertEqual(machine.run('systemctl is-enabled metaring-node', status=1), 'disabled\n')

        self.not_set_up(machine)
        machine.run(
            'kvctl cert create-ca --dir pki\nkvctl cert create-admin me --dir pki\n'
            'kvctl cert create-node node --host localhost --dir pki\n'
            'install -m 644 pki/ca.crt pki/node.crt /etc/metaring\n'
            'install -m 400 -o metaring pki/node.key /etc/metaring\n'
            'printf "[node]\\nstart_alone = true\\n" >/etc/metaring/conf.d/own.toml\n'
            'echo "# my own line" >>/etc/metaring/kvnode.toml\n'
            'systemctl enable --now metaring-node')
        self.assertIn('Serving clients', machine.run('systemctl status metaring-node'))
        self.is_hardened(machine)

        ask = ('export METARING_ENDPOINTS=localhost:7400 METARING_CA=pki/ca.crt '
               'METARING_CERT=pki/me.crt METARING_KEY=pki/me.key\n')
        machine.run(f'{ask}kvctl keyspace create ks\nkvctl put ks colour red')
        self.comes_back(machine)

        process = machine.run('systemctl show -P MainPID metaring-node')
        machine.run('dpkg -i --force-confold /mnt/metaring-node_*.deb')
        self.assertNotEqual(machine.run('systemctl show -P MainPID metaring-node'), process)
        self.assertIn('# my own line', machine.run('cat /etc/metaring/kvnode.toml'))
        self.assertEqual(machine.run(f'{ask}kvctl get ks colour'), 'red')

        machine.run('apt-get remove metaring-node')
        machine.run('! readlink /proc/[0-9]*/exe | grep kvnode')
        machine.run('test -e /etc/metaring/kvnode.toml && test -e /var/lib/metaring/NODE')
        said = machine.run('apt-get purge metaring-node metaring-tools')
        self.assertIn('/var/lib/metaring has data and stays', said)
        machine.run('rm -r /var/lib/metaring /etc/metaring pki')
        self.leaves_nothing(machine)

    def leaves_nothing(self, machine):
        """But what administrators have made, which is gone already, logs, and what dpkg and
        systemd keep of units that there were."""
        left = machine.run(
            "find / -xdev -name '*metaring*' -not -path '/proc/*' -not -path '/var/log/*' "
            "-not -path '/var/cache/*' -not -path '/var/lib/dpkg/*' -not -path '/sys/*'")
        self.assertEqual(left, '')

    def not_set_up(self, machine):
        """It says what to do, and is not started again and again."""
        said = machine.run('systemctl start metaring-node', status=1)
        self.assertIn('journalctl', said)
        self.assertIn('this node is not set up', machine.run('journalctl -u metaring-node'))
        self.assertEqual(machine.run('systemctl show -P NRestarts,SubState metaring-node'),
                         '0\nfailed\n')

    def comes_back(self, machine):
        """After kill -9, and it reads its configuration again when it is told to."""
        machine.run('systemctl reload metaring-node')
        self.assertIn('reloaded the certificates', machine.run('journalctl -u metaring-node'))
        self.is_replaced_after(machine, 'KILL')
        # Also when it stands still; here after seconds, not after a minute.
        sooner = '/run/systemd/system/metaring-node.service.d'
        machine.run(f'mkdir -p {sooner}\n'
                    f'printf "[Service]\\nWatchdogSec=5\\n" >{sooner}/soon.conf\n'
                    'systemctl daemon-reload\nsystemctl restart metaring-node')
        self.is_replaced_after(machine, 'STOP')
        machine.run(f'rm -r {sooner}\nsystemctl daemon-reload\nsystemctl restart metaring-node')

    @staticmethod
    def is_replaced_after(machine, signal):
        """By systemd, with another process."""
        process = machine.run('systemctl show -P MainPID metaring-node').strip()
        machine.run(f'kill -{signal} {process}')
        wait_until(lambda: machine.run('systemctl is-active metaring-node',
                                       status=None) == 'active\n' and process not in machine.run(
                                           'systemctl show -P MainPID metaring-node'),
                   'the node runs again')

    def is_hardened(self, machine):
        machine.run('systemd-analyze verify --man=no /lib/systemd/system/metaring*\n'
                    'systemd-analyze security --threshold=20 metaring-node.service')
        self.assertEqual(machine.run('systemctl show -P WatchdogUSec metaring-node'), '1min\n')
        inside = 'nsenter --mount --user -t $(systemctl show -P MainPID metaring-node) '
        machine.run(f'! {inside} touch /etc/metaring/x /usr/x /home/x')

    def test_each_directive_that_hardens_a_unit_takes_something_away(self):
        machine, = self.machines('node-a')
        machine.run('touch /tmp/of-others')
        for name, value in unit_directives.hardening():
            with self.subTest(f'{name}={value}'):
                command = 'sh -c ' + shlex.quote(unit_directives.command(name, value))
                service = 'systemd-run --quiet --wait --pipe'
                if 'refused' in machine.run(f'{service} {command} || echo refused'):
                    self.skipTest('root may not do that on this machine anyway')
                machine.run(f'! {service} -p "{name}={value}" -p SystemCallErrorNumber=EPERM '
                            f'{command}')

    # --- the others ------------------------------------------------------------------------------

    def test_all_packages_together(self):
        machine, = self.machines('node-a')
        machine.run('dpkg -i $(ls /mnt/*_*.deb | grep -v -e -dev_)')
        machine.run('python3 -c "import metaring"\nkvctl --version\nfusefs --version\n'
                    'test -e /usr/share/doc/metaring-doc/html/metaring.7.html\n'
                    'test -e /usr/share/doc/metaring/operations.md')
        self.assertEqual(machine.run('systemctl --failed --no-legend'), '')
        # Several nodes on a machine, and a mount that is no line of fstab.
        machine.run(
            'kvctl cert create-ca --dir /etc/metaring\n'
            'kvctl cert create-admin me --dir /etc/metaring\n'
            'kvctl cert create-node node --host localhost --dir /etc/metaring\n'
            'chown metaring /etc/metaring/node.key\n'
            'for port in 7410 7420; do\n'
            '  mkdir /etc/metaring/$port\n'
            '  printf "%s\\n" "[node]" "start_alone = true" \\\n'
            '    "data_directory = \\"/var/lib/metaring-$port\\"" "[listen]" \\\n'
            '    "clients = \\"127.0.0.1:$port\\"" "nodes = \\"127.0.0.1:$((port + 1))\\"" \\\n'
            '    "advertise = \\"localhost:$port\\"" >/etc/metaring/$port/kvnode.toml\n'
            '  systemctl start metaring-node@$port\n'
            'done\n'
            'mkdir /etc/metaring/mounts /media/volume\n'
            'printf "%s\\n" "ca = \\"ca.crt\\"" "cert = \\"me.crt\\"" "key = \\"me.key\\"" \\\n'
            '  >/etc/metaring/mount.toml\n'
            'printf "%s\\n" SOURCE=localhost:7420:/files MOUNTPOINT=/media/volume \\\n'
            '  >/etc/metaring/mounts/files\n'
            'systemctl start metaring-fuse@files\ntouch /media/volume/file')
        # Seen by others than the service.
        self.assertEqual(machine.run('ls /media/volume'), 'file\n')
        process = machine.run('systemctl show -P MainPID metaring-fuse@files').strip()
        self.the_units_daemon_is_replaced(machine, process)
        machine.run(f'kill -9 {process}')
        wait_until(lambda: 'not connected' in machine.run('ls /media/volume', status=None),
                   'the mount is dead')

        def is_mounted_again():
            listed = machine.run('ls /media/volume', status=None)
            self.assertNotEqual(listed, '', 'the directory below the mount is uncovered')
            return listed == 'file\n'
        wait_until(is_mounted_again, 'it is mounted again')
        # The write waits for the lease of the killed mount.
        machine.run('echo again >/media/volume/file\n'
                    'systemctl stop metaring-fuse@files\n! mountpoint -q /media/volume')
        self.umount_waits_for_the_unit(machine)
        self.the_unit_rescues_changes(machine)
        self.the_unit_restarts_only_after_a_failed_start(machine)
        # All nodes of the machine together.
        nodes = 'metaring-node@7410 metaring-node@7420'
        machine.run(f'systemctl enable {nodes}\n'
                    'systemctl start metaring.target\nsystemctl stop metaring.target')
        wait_until(lambda: machine.run(f'systemctl is-active {nodes}',
                                       status=None) == 'inactive\n' * 2, 'both have stopped')
        machine.run('systemctl start metaring.target')
        self.assertEqual(machine.run(f'systemctl is-active {nodes}'), 'active\n' * 2)

        machine.run(f'systemctl disable {nodes}')
        said = machine.run("apt-get purge $(dpkg-query -W -f '${Package} ' '*metaring*')")
        self.assertIn('/var/lib/metaring-rescue stays', said)
        machine.run('grep -r -q unstored /var/lib/metaring-rescue\n'
                    '! readlink /proc/[0-9]*/exe | grep kvnode\n'
                    'rm -r /etc/metaring /var/lib/metaring-*')
        self.leaves_nothing(machine)

    def the_units_daemon_is_replaced(self, machine, process):
        """By a reload and after a crash, while the unit keeps its main process."""
        def daemon():
            return json.loads(machine.run('fusefs status -o json /media/volume'))['pid']
        before = daemon()
        machine.run('exec 3>/media/volume/file\necho one >&3\n'
                    'systemctl reload metaring-fuse@files\necho two >&3')
        self.assertNotEqual(daemon(), before)
        self.assertEqual(machine.run(
            f'cd /media/volume\nkill -9 {daemon()}\n'
            'timeout 60 sh -c "until fusefs status /media/volume; do sleep 0.1; done" &>/dev/null\n'
            'cat file'),
            'one\ntwo\n')
        self.assertEqual(machine.run('systemctl show -P MainPID metaring-fuse@files').strip(),
                         process)
        self.assertIn('killed by signal 9', machine.run('journalctl --sync\njournalctl -p err'))

    def the_unit_restarts_only_after_a_failed_start(self, machine):
        def state():
            return machine.run('systemctl show -P SubState metaring-fuse@files').strip()
        machine.run('mv /etc/metaring/me.key /root\n! systemctl start metaring-fuse@files\n'
                    'mv /root/me.key /etc/metaring')
        wait_until(lambda: state() == 'running', 'the start is repeated')
        for crashes in range(5):
            status = json.loads(machine.run(
                'timeout 60 sh -c "until fusefs status -o json /media/volume 2>/dev/null; do :; '
                'done"'))
            self.assertEqual(status['crashes'], crashes)
            machine.run(f'kill -9 {status["pid"]}\nwhile test -e /proc/{status["pid"]}/exe; do :; '
                        'done')
        wait_until(lambda: state() == 'failed', 'the fifth crash ends the unit')
        self.assertIn('not connected', machine.run('touch /media/volume/below', status=1))
        machine.run('umount --internal-only /media/volume')

    def umount_waits_for_the_unit(self, machine):
        """Through the control socket, which the unit's restrictions must allow."""
        machine.run('test /sbin/umount.fuse.fusefs -ef /usr/bin/fusefs\n'
                    'test -e /usr/share/man/man8/umount.fuse.fusefs.8.gz\n'
                    'echo OPTIONS=writeback,op_timeout=2 >>/etc/metaring/mounts/files\n'
                    'systemctl start metaring-fuse@files\n'
                    'grep -q @metaring-mount/ /proc/net/unix\n'
                    'grep -q x-metaring-writeback /run/mount/utab')
        # The unit's main process is the supervisor, which holds no data and ends a moment later.
        process = json.loads(machine.run('fusefs status -o json /media/volume'))['pid']
        # An exiting process loses its executable before it closes its sockets.
        machine.run('echo stored >/media/volume/file\numount /media/volume\n'
                    f'test ! -e /proc/{process}/exe\nsystemctl restart metaring-fuse@files')
        self.assertEqual(machine.run('cat /media/volume/file'), 'stored\n')

    def the_unit_rescues_changes(self, machine):
        """It is stopped while its node does not answer."""
        node = machine.run('systemctl show -P MainPID metaring-node@7420').strip()
        # A new mount writes through until it has a space grant and a lease.
        wait_until(lambda: 'is buffered' in machine.run(
            'cd "$(mktemp -d -p /media/volume)"\necho stored >first\n'
            f'kill -STOP {node}\n'
            f'echo unstored >second && echo is buffered || kill -CONT {node}'),
            'the mount buffers a file')
        machine.run(f'systemctl stop metaring-fuse@files\nkill -CONT {node}')
        self.assertIn('on /media/volume', machine.run('fusefs rescue list'))

    def test_discovery_as_the_manual_says(self):
        machine, = self.machines('node-a')
        zookeeper = ZooKeeper(self.directory, f'{network.PREFIX}254')
        self.addCleanup(zookeeper.kill)
        zookeeper.start()
        machine.run('dpkg -i /mnt/python3-metaring_*.deb /mnt/metaring-zookeeper_*.deb')
        register, = commands('Register the nodes in ZooKeeper', 'docs/discovery.md')
        machine.run(register.replace('zk-1:2181,zk-2:2181,zk-3:2181', zookeeper.address))
        read = 'setpriv --reuid 1 --regid 1 --clear-groups cat /var/lib/metaring-zookeeper/peers'
        wait_until(lambda: 'node-a:7401' in machine.run(read, status=None), 'any user finds it')
        self.assertEqual(zookeeper.names('/metaring/clients'), set(), 'no node runs there')
        machine.run('systemd-analyze security --threshold=20 metaring-zookeeper.service\n'
                    'dpkg --purge metaring-zookeeper python3-metaring\nrm -r /etc/metaring')
        self.assertEqual(zookeeper.names('/metaring/peers'), set())
        self.leaves_nothing(machine)

    def test_lintian_finds_nothing(self):
        changes, = self.shared.glob('*.changes')
        done = subprocess.run(['lintian', '--allow-root', '--fail-on', 'error,warning', changes],
                              capture_output=True, text=True, check=False)
        self.assertEqual((done.stdout, done.returncode), ('', 0))


if __name__ == '__main__':
    network.enter_own_network()
    main()
