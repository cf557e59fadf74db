# SPDX-License-Identifier: Apache-2.0
"""CAs made by openssl, intermediate CAs, and the rotation from one CA to another."""

import shutil
import signal

from harness import main, needs, run
from input_harness import InputTest
from node_harness import KVCTL

P256 = ('-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256')
WITH_KEY_ID = 'subjectKeyIdentifier=hash'


@needs('openssl')
class OwnCa(InputTest):
    def make_ca(self, name, key=P256, key_id=WITH_KEY_ID, parent=None, subject=None):
        folder = self.directory / name
        folder.mkdir()
        signer = ('-CA', parent / 'ca.crt', '-CAkey', parent / 'ca.key') if parent else ()
        run('openssl', 'req', '-x509', '-config', '/dev/null', *key, '-noenc', '-days', 900,
            '-subj', f'/CN={subject or name}', '-addext', 'basicConstraints=critical,CA:TRUE',
            '-addext', key_id, '-addext', 'authorityKeyIdentifier=none', *signer,
            '-keyout', folder / 'ca.key', '-out', folder / 'ca.crt')
        return self.issue(folder)

    def issue(self, folder):
        """Certificates for the node and an admin, and an empty revocation list."""
        run(KVCTL, 'cert', 'create-node', 'node-1', '--host', '127.0.0.1',
            '--dir', folder)
        run(KVCTL, 'cert', 'create-admin', 'root', '--dir', folder)
        run(KVCTL, 'cert', 'revoke', '--renew', '--dir', folder)
        return folder

    def joined(self, name, *files):
        (self.directory / name).write_bytes(b''.join(file.read_bytes() for file in files))
        return self.directory / name

    def serve(self, folder, **tls):
        self.kvnode.kill()
        self.kvnode.configure(tls={'ca': folder / 'ca.crt', 'certificate': folder / 'node-1.crt',
                                   'key': folder / 'node-1.key', 'crl': folder / 'ca.crl', **tls})
        self.kvnode.start()

    def admin_of(self, folder, **changes):
        return self.write_config(**{'ca': folder / 'ca.crt', 'cert': folder / 'root.crt',
                                    'key': folder / 'root.key', 'crl': folder / 'ca.crl',
                                    **changes})

    def test_any_kind_of_ca_signs_and_revokes(self):
        for name, options in (('ed25519', {'key': ('-newkey', 'ed25519')}),
                              ('ed448', {'key': ('-newkey', 'ed448')}),
                              ('rsa', {'key': ('-newkey', 'rsa:2048')}),
                              ('no-key-id', {'key_id': 'subjectKeyIdentifier=none'})):
            with self.subTest(name):
                ca = self.make_ca(name, **options)
                self.serve(ca)
                self.both_accept(self.admin_of(ca))
                run(KVCTL, 'cert', 'revoke', ca / 'node-1.crt', '--dir', ca)
                self.both_refuse(self.config, 'revoked', status=1)

    def test_a_fresh_revocation_list_is_no_reason_to_warn(self):
        self.kvnode.cert('revoke', '--renew')
        self.serve(self.pki)
        self.assertEqual(self.client(self.admin_of(self.pki)).health_check().warnings, ())
        self.assertNotIn('revocation list', self.kvctl('doctor', status=None))

    def test_a_revoked_intermediate_ca_is_trusted_by_nobody(self):
        root = self.make_ca('root')
        upper = self.make_ca('upper', parent=root)
        lower = self.make_ca('lower', parent=upper)
        chain = (lower / 'ca.crt', upper / 'ca.crt')
        node_chain = self.joined('node-chain', lower / 'node-1.crt', *chain)
        own = {'ca': root / 'ca.crt', 'cert': self.joined('chain', lower / 'root.crt', *chain)}
        node_lists = self.joined('node-lists', lower / 'ca.crl')
        self.serve(lower, ca=root / 'ca.crt', certificate=node_chain, crl=node_lists)
        # A CA above the issuer needs no list.
        self.both_accept(self.admin_of(lower, **own))
        lists = self.joined('lists', lower / 'ca.crl', root / 'ca.crl')
        self.both_accept(self.admin_of(lower, **own, crl=lists))
        for issuer, revoked in ((upper, lower), (root, upper)):
            run(KVCTL, 'cert', 'revoke', revoked / 'ca.crt', '--dir', issuer)
            self.joined('lists', lower / 'ca.crl', issuer / 'ca.crl')
            self.both_refuse(self.config, 'revoked', status=1)
        shutil.copy(lists, node_lists)
        self.kvnode.send(signal.SIGHUP)
        self.kvnode.await_said('reloaded the certificates')
        self.both_refuse(self.admin_of(lower, **own, crl=None), '(?i)revoked', status=1)

    def check_rotation(self, old, new):
        bundle = self.joined('bundle', old / 'ca.crt', new / 'ca.crt')
        for first, second in ((old, new), (new, old)):
            lists = self.joined('lists', first / 'ca.crl', second / 'ca.crl')
            self.serve(first, ca=bundle, crl=lists)
            for folder in (old, new):
                self.both_accept(self.admin_of(folder, ca=bundle, crl=lists))
        # Revoking in a file with both lists changes this CA's list and keeps the other.
        shutil.copy(self.joined('lists', old / 'ca.crl', new / 'ca.crl'), new / 'ca.crl')
        run(KVCTL, 'cert', 'revoke', new / 'root.crt', '--dir', new)
        self.serve(new, ca=bundle)
        self.both_accept(self.admin_of(old, ca=bundle, crl=None))
        self.both_refuse(self.admin_of(new, crl=None), '(?i)revoked', status=1)

    def test_two_cas_with_the_default_name_are_both_trusted(self):
        folders = [self.directory / name for name in ('old', 'new')]
        for folder in folders:
            run(KVCTL, 'cert', 'create-ca', '--dir', folder)
        self.check_rotation(*map(self.issue, folders))

    def test_two_cas_with_the_same_subject_are_both_trusted(self):
        self.check_rotation(self.make_ca('old', subject='CA'), self.make_ca('new', subject='CA'))


if __name__ == '__main__':
    main()
