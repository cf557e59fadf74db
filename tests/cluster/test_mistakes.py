#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
#
# The mistakes that administrators make, and what is said of each. docs/troubleshooting.md lists
# these messages with their fixes: each of them is provoked here, and no message is here that is not
# there.
"""What the programs say of mistakes, as the manual has it."""

import os
import pathlib
import re
import unittest

from harness import FUSEFS, ROOT, main, needs_root, run
from node_harness import KVCTL, KVNODE, NodeTest

PAGE = ROOT / 'docs/troubleshooting.md'
# In its messages such words stand for something.
PLACEHOLDER = re.compile(r'\b(FILE|DIR|OPTION|ADDRESS|HOST|NAME|METHOD|SOURCE|ID|N)\b')
OPENSSL_CA = """
[ca]
default_ca = own
[own]
database = index.txt
new_certs_dir = .
rand_serial = yes
default_md = sha256
policy = any
[any]
organizationName = supplied
organizationalUnitName = supplied
commonName = supplied
"""


def explained_messages():
    """The first column of the page's tables."""
    return re.findall(r'^\| `(.*?)` \|', PAGE.read_text(), re.M)


class MistakeTest(NodeTest):
    def explains(self, message, said):
        """`said` is `message`, which the page explains."""
        self.assertIn(message, explained_messages())
        self.assertRegex(said, PLACEHOLDER.sub('.+', re.escape(message).replace(r'\ ', ' ')))


class ManualPage(unittest.TestCase):
    def test_every_message_that_it_explains_is_provoked(self):
        source = pathlib.Path(__file__).read_text()
        here = {message.replace("\\'", "'")
                for message in re.findall(r"self\.explains\(\s*'((?:[^'\\]|\\.)*)'", source)}
        self.assertEqual(here, set(explained_messages()))


class Nodes(MistakeTest):
    """A node that does not start."""

    def test_it_is_not_set_up(self):
        node = self.node()
        (node.pki / 'ca.crt').rename(node.pki / 'elsewhere.crt')
        self.explains('FILE does not exist (OPTION): this node is not set up',
                      node.refuse(status=2))

    @needs_root
    def test_its_key_is_of_another_user(self):
        node = self.node()
        for path in (node.directory, node.pki):
            path.chmod(0o755)
        for path in (node.config, node.pki / 'ca.crt'):
            path.chmod(0o644)
        self.explains('cannot read FILE: Permission denied', run(
            'setpriv', '--reuid=65534', '--regid=65534', '--clear-groups', KVNODE, '--config',
            node.config, status=2))

    def test_the_configuration(self):
        node = self.node()
        node.configure(listen={'client': '127.0.0.1:0'})
        self.explains('FILE:N: unknown option OPTION', node.refuse(status=2))
        node.configure(listen={'clients': '0.0.0.0:0'})
        self.explains('OPTION is a wildcard address', node.refuse(status=2))

    def test_the_address(self):
        first, second = self.node('first').start(), self.node('second')
        second.configure(listen={'clients': first.address})
        self.explains('cannot listen on ADDRESS port N: Address already in use', second.refuse())
        second.configure(listen={'clients': '192.0.2.1:7400'})
        self.explains('cannot listen on ADDRESS port N: Cannot assign requested address',
                      second.refuse())

    def test_the_data_directory(self):
        node = self.node().start()
        self.explains('DIR is in use by process N', node.refuse())
        node.stop()
        node.configure(node={'cluster_id': '0' * 32})
        self.explains('DIR belongs to cluster ID, but this node is configured for cluster ID',
                      node.refuse())
        node.configure(node={'id': 2})
        self.explains('DIR belongs to node N of cluster ID, but this is node N', node.refuse())
        node.configure(node={'data_directory': 'no/such/disk'})
        self.explains('create directory DIR: No such file or directory', node.refuse())

    def test_an_empty_directory_in_place_of_a_cluster(self):
        node = self.node()
        node.configure(node={'cluster_id': '0' * 32})
        self.explains('not creating a new cluster', node.start().said())

    def test_the_certificate(self):
        node = self.node()
        node.cert('create-admin', 'me')
        node.configure(tls={'key': node.pki / 'me.key'})
        self.explains('key FILE does not match certificate FILE', node.refuse())
        node.configure(tls={'key': node.pki / 'me.key', 'certificate': node.pki / 'me.crt'})
        self.explains('FILE is the certificate of admin "NAME", but this is node', node.refuse())


class Clients(MistakeTest):
    """A cluster that does not answer."""

    def setUp(self):
        super().setUp()
        self.kvnode = self.node().start()
        self.kvnode.context('root')
        self.kvnode.context('alice')

    def health(self, endpoint, name='root', ca=None, status=1):
        pki = self.kvnode.pki
        return run(KVCTL, 'health', '-e', endpoint, '--ca', ca or pki / 'ca.crt', '--cert',
                   pki / f'{name}.crt', '--key', pki / f'{name}.key', status=status)

    def test_where_it_is(self):
        port = self.kvnode.address.rpartition(':')[2]
        self.explains('HOST port N: Connection refused', self.health('127.0.0.1:1'))
        self.explains('HOST port N: Name or service not known',
                      self.health('no-such-host.invalid:7400'))
        self.explains('the node certificate is not valid for the name NAME',
                      self.health(f'localhost:{port}'))
        self.explains('this is the peer port; clients must connect to listen.clients',
                      self.health(self.kvnode.node_address))

    def test_a_node_that_waits(self):
        node = self.node('waits')
        node.configure(node={'start_alone': False})
        node.start()
        node.context('root')
        pki = node.pki
        self.explains('is not in a cluster yet; create one with', run(
            KVCTL, 'status', '-e', node.address, '--ca', pki / 'ca.crt', '--cert',
            pki / 'root.crt', '--key', pki / 'root.key', status=1))

    def test_another_ca(self):
        other = self.node('other')
        other.context('root')
        self.explains('the node certificate was rejected (CA bundle FILE)',
                      self.health(self.kvnode.address, ca=other.pki / 'ca.crt'))
        for suffix in ('crt', 'key'):
            (other.pki / f'root.{suffix}').rename(self.kvnode.pki / f'foreign.{suffix}')
        self.explains('the node rejected the certificate FILE: tlsv1 alert unknown ca',
                      self.health(self.kvnode.address, 'foreign'))

    def expired(self, role, name):
        """A certificate of 2020, for this host, and its key."""
        pki = self.kvnode.pki
        (pki / 'ca.cnf').write_text(OPENSSL_CA)
        (pki / 'host.cnf').write_text('subjectAltName = IP:127.0.0.1\n')
        (pki / 'index.txt').touch()
        run('openssl', 'req', '-new', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256',
            '-nodes', '-subj', f'/O=Metaring/OU={role}/CN={name}', '-keyout', f'old-{role}.key',
            '-out', 'old.csr', cwd=pki)
        run('openssl', 'ca', '-batch', '-config', 'ca.cnf', '-cert', 'ca.crt', '-keyfile', 'ca.key',
            '-startdate', '20200101000000Z', '-enddate', '20210101000000Z', '-extfile', 'host.cnf',
            '-in', 'old.csr', '-out', f'old-{role}.crt', '-notext', cwd=pki)
        return {'certificate': pki / f'old-{role}.crt', 'key': pki / f'old-{role}.key'}

    def test_a_certificate_that_has_expired(self):
        self.expired('admin', 'old')
        self.explains('the node rejected the certificate FILE: NAME alert certificate expired',
                      self.health(self.kvnode.address, 'old-admin'))
        self.kvnode.stop()
        self.kvnode.configure(tls=self.expired('node', 'node-1'))
        self.kvnode.start()
        self.explains('the node certificate was rejected (CA bundle FILE)',
                      self.health(self.kvnode.address))
        self.assertIn('the certificate has expired: no client or peer can connect',
                      self.kvnode.said())

    def test_no_grant(self):
        pki = self.kvnode.pki
        self.explains('client "NAME" may not call METHOD in keyspace "NAME"', run(
            KVCTL, 'keyspace', 'create', 'ks', '-e', self.kvnode.address, '--ca', pki / 'ca.crt',
            '--cert', pki / 'alice.crt', '--key', pki / 'alice.key', status=1))


class Mounts(MistakeTest):
    """A volume that is not mounted."""

    def setUp(self):
        super().setUp()
        self.path = self.directory / 'mnt'
        self.path.mkdir()
        self.source = f'embedded:{self.directory}/data'

    def refused(self, *arguments):
        return run(FUSEFS, *arguments, status=1)

    def test_the_mountpoint(self):
        self.explains('mountpoint DIR does not exist',
                      self.refused(self.source, self.directory / 'missing'))
        (self.directory / 'file').touch()
        self.explains('mountpoint DIR is not a directory',
                      self.refused(self.source, self.directory / 'file'))

    def test_a_mountpoint_with_files(self):
        mount = self.unmounted()
        mount.path.mkdir()
        (mount.path / 'written before').touch()
        mount.start()
        self.explains('DIR is not empty: its contents are hidden while the volume is mounted',
                      mount.said())
        self.assertEqual(list(mount.path.iterdir()), [])
        mount.end()
        self.assertEqual([path.name for path in mount.path.iterdir()], ['written before'])

    def test_a_mountpoint_in_use(self):
        mount = self.mount()
        for source in (mount.source, self.source):
            self.explains('SOURCE is already mounted on DIR', self.refused(source, mount.path))
        self.assertFalse((self.directory / 'data').exists())

    def test_a_mountpoint_whose_process_is_gone(self):
        mount = self.mount('subtype=foreign,fsname=other')
        mount.process.kill()
        mount.process.wait()
        mount.process = None
        self.explains('DIR holds a dead mount whose process has exited',
                      self.refused(mount.source, mount.path))
        mount.destroy()
        mount.start()

    def test_options(self):
        self.explains('unknown option \'NAME\'',
                      self.refused('-o', 'colour', self.source, self.path))

    def test_a_missing_subdirectory(self):
        mount = self.mount()
        mount.end()
        self.explains('cannot mount directory \'DIR\' of the volume',
                      self.refused('-o', 'subdir=missing', mount.source, self.path))

    def test_who_mounts(self):
        node = self.node().start()
        node.context('alice')
        pki = node.pki
        self.explains('volume \'NAME\' does not exist or this certificate has no grant for it',
                      self.refused(
                          '-o', f'ca={pki}/ca.crt,cert={pki}/alice.crt,key={pki}/alice.key',
                          f'{node.address}/home', self.path))
        command = self.directory / 'mount.metaring'
        command.symlink_to(FUSEFS)
        if not os.path.exists('/etc/metaring/mount.toml'):
            self.explains('FILE does not exist and no client certificate is configured',
                          run(command, f'{node.address}:/home', self.path, status=32))

    @needs_root
    def test_a_machine_without_fuse(self):
        script = f'mount -t tmpfs none /dev && exec "{FUSEFS}" "$@"'
        self.explains('/dev/fuse is not available', run(
            'unshare', '--mount', '--propagation', 'private', 'sh', '-c', script, 'sh',
            self.source, self.path, status=1))


if __name__ == '__main__':
    main()
