# SPDX-License-Identifier: Apache-2.0
"""Ordinary spellings work in every program, and no file can crash, hang or exhaust one."""

import codecs
import json
import os
import pty
import subprocess
from unittest import mock

from harness import FUSEFS, held_port, main, run, started
from input_harness import InputTest, metaring
from node_harness import KVCTL, KVNODE


class Limits(InputTest):
    def endless_files(self):
        huge = self.directory / 'huge'
        with open(huge, 'wb') as file:
            file.truncate(1 << 30)
        return huge, '/dev/zero'

    def all_refuse(self, config, says):
        self.both_refuse(config, says)
        self.assertRegex(run(KVNODE, '--config', config, '--check-config', status=2), says)
        mountpoint = self.directory / 'mountpoint'
        mountpoint.mkdir(exist_ok=True)
        self.assertRegex(run(FUSEFS, '-o', f'config={config}', '/volume', mountpoint, status=1),
                         says)

    def test_toml_past_a_limit_is_refused(self):
        deep = 'kvctl.toml:2: nested deeper than the limit of 16'
        for text, says in (
                ('x = ' + '[' * 10_000 + ']' * 10_000, deep),
                ('x = ' + '{a=' * 10_000 + '1' + '}' * 10_000, deep),
                ('a.' * 30_000 + 'a = 1', deep),
                ('[' + '"a".' * 20_000 + 'a]', deep),
                ('x = ["""a"""", \'\\\', ' + '[' * 10_000, deep),
                ('x = [' + '1,\n' * 30_000 + ']', 'limit of 20000 keys and values'),
                ('x = [' + '1,' * 400_000 + ']', 'limit of 128 KiB')):
            with self.subTest(text=text[:20]):
                self.config.write_text('# [[[\n' + text + '\n')
                self.all_refuse(self.config, says)

    def test_a_huge_or_endless_config_is_refused(self):
        for file in self.endless_files():
            self.all_refuse(file, f'{file}: the file is larger than the limit of 1 MiB')

    def test_what_an_editor_hides_is_named_as_the_cause(self):
        self.config.write_text('ca = "ca.crt"\n', encoding='utf-16')
        self.all_refuse(self.config, 'UTF-16; save it as UTF-8')
        self.config.write_text('# ü\rca =\N{NO-BREAK SPACE}"ca.crt"\r', encoding='utf-8')
        self.all_refuse(self.config, 'kvctl.toml:2: non-ASCII character.*no-break space')

    def test_huge_or_endless_files_that_a_config_names_are_refused(self):
        for file in self.endless_files():
            says = f'{file}: the file is larger than the limit'
            self.both_refuse(self.write_config(endpoints=f'["file:{file}"]'), says)
            for key in ('ca', 'cert', 'key', 'crl'):
                self.both_refuse(self.write_config(**{key: file}), says)
            self.kvnode.configure(tls={'crl': file})
            self.assertIn(says, self.kvnode.refuse('--check-config', status=2))
            self.assertIn(says, run(KVCTL, 'cert', 'revoke', '--dir', self.pki, file, status=2))

    def test_a_fifo_without_a_writer_is_refused_unless_it_carries_data(self):
        fifo, backup = self.directory / 'fifo', self.directory / 'backup'
        os.mkfifo(fifo)
        self.write_config(key=fifo)
        stores = [f'embedded:{self.directory}/store-{number}' for number in range(2)]
        for store in stores:
            run(KVCTL, 'keyspace', 'create', 'ks', '-e', store)
        run(KVCTL, 'backup', '--keyspace', 'ks', backup, '-e', stores[0])
        readers = []
        for name, data, words in (
                ('dump', backup.read_bytes(), ['backup', 'verify']),
                ('txn', b'{"then": [{"put": ["k", "late"]}]}', ['txn', '-e', stores[0], 'ks']),
                ('value', b'late', ['put', '-e', stores[1], 'ks', 'k', '--value-file'])):
            stream = self.directory / name
            os.mkfifo(stream)
            readers.append((self.enterContext(started(KVCTL, *words, stream)), stream, data))

        commands = ([KVNODE, '--config', fifo], [KVCTL, '--config', fifo, 'health'],
                    [KVCTL, '--config', self.config, 'health'])
        processes = [subprocess.Popen(each, stderr=subprocess.PIPE, text=True) for each in commands]
        for process in processes:
            self.addCleanup(process.kill)
        for process in processes:
            self.assertIn('no process writes to this FIFO', process.communicate(timeout=60)[1])
            self.assertEqual(process.returncode, 2)
        with self.assertRaisesRegex(metaring.InvalidArgument, 'no process writes to this FIFO'):
            self.client()

        for reader, stream, data in readers:
            self.assertIsNone(reader.poll(), f'the reader of {stream.name} waits')
            stream.write_bytes(data)
            self.assertEqual(reader.wait(timeout=60), 0)
        for store in stores:
            self.assertEqual(run(KVCTL, 'get', 'ks', 'k', '-e', store).strip(), 'late')

    def test_a_server_name_of_any_length_is_an_error(self):
        self.kvnode.start()
        self.both_refuse(self.write_config(server_name='n' * 300), 'server_name')


class Spellings(InputTest):
    def setUp(self):
        super().setUp()
        self.enterContext(mock.patch.dict(os.environ, HOME=str(self.directory)))

    def test_a_node_takes_them(self):
        (self.directory / 'Größe').mkdir()
        self.kvnode.configure(node={'data_directory': '~/Größe/data', 'rack': 'Zürich 東'},
                              store={'quota_bytes': '1.5 GiB', 'reserve_bytes': '32MB'})
        text = self.kvnode.config.read_text().replace('certificate =', 'cert =')
        self.kvnode.config.write_text(text, encoding='utf-8-sig', newline='\r\n')
        self.kvnode.start()
        self.assertTrue((self.directory / 'Größe/data/FORMAT').exists())
        self.write_config()
        self.assertEqual(self.client().cluster_map().nodes[0].rack, 'Zürich 東')
        self.assertIn('Zürich 東', self.kvctl('status'))

    def test_both_clients_take_them(self):
        self.kvnode.start()
        down = f'127.0.0.1:{held_port()}'
        (self.directory / 'Knöten').write_text(f'{down}\n {self.kvnode.address} # up\n',
                                               encoding='utf-8-sig', newline='\r\n')
        # Two files from Windows, concatenated; the one that counts is the second.
        run(KVCTL, 'cert', 'create-ca', '--dir=~/other')
        (self.directory / 'bundle').write_bytes(b''.join(
            codecs.BOM_UTF8 + (folder / 'ca.crt').read_bytes().replace(b'\n', b'\r\n')
            for folder in (self.directory / 'other', self.pki)))
        for changes in ({'cert': None, 'certificate': self.pki / 'root.crt'},
                        {'key': '~/node/pki/root.key'}, {'ca': 'bundle'},
                        {'endpoints': f'{down}, {self.kvnode.address}'},
                        {'endpoints': '["file:~/Knöten"]'}):
            with self.subTest(changes=changes):
                self.both_accept(self.write_config(**changes))
        self.config.write_bytes(codecs.BOM_UTF8 + self.config.read_bytes())
        self.both_accept('~/kvctl.toml')
        self.kvctl('health', '-e', f'{down} , {self.kvnode.address}',
                   '--certificate=~/node/pki/root.crt')
        self.both_refuse(self.write_config(certificate='x'), 'cert and certificate')

    def test_a_list_holds_thousands_of_nodes(self):
        self.kvnode.start()
        port = held_port()
        down = [f'127.0.{1 + number // 250}.{1 + number % 250}:{port}' for number in range(17_000)]
        nodes = self.directory / 'nodes'
        self.write_config(endpoints='["file:nodes"]')
        nodes.write_text('\n'.join([*down[:200], self.kvnode.address, *down[200:5000]]))
        self.both_accept(self.config)
        nodes.write_text('\n'.join(down))
        self.both_refuse(self.config, 'nodes:16385: more than the limit of 16384 endpoints')

    def test_sizes_mean_the_same_to_kvctl_and_a_mount(self):
        store = ('-e', 'embedded:~/store')
        for number, (spelled, size) in enumerate((('10MB', 10 << 20), ('10MiB', 10 << 20),
                                                  ('0.25G', 1 << 28))):
            run(KVCTL, 'volume', 'create', f'v{number}', '--max-bytes', spelled, *store)
            shown = json.loads(run(KVCTL, 'volume', 'show', f'v{number}', '-o', 'json', *store))
            self.assertEqual(shown['max_bytes'], size)
            mount = self.mount(f'noatime, max_bytes={spelled}', name=f'mount-{number}')
            space = os.statvfs(mount.path)
            self.assertEqual(space.f_blocks * space.f_frsize, size)

    def test_a_terminal_shows_names_as_they_are(self):
        store = ('-e', f'embedded:{self.directory}/store')
        run(KVCTL, 'keyspace', 'create', 'ks', *store)
        run(KVCTL, 'put', 'ks', 'Größe\x1b', 'v', *store)
        scan = (KVCTL, 'scan', 'ks', '--keys-only', *store)
        self.assertEqual(run(*scan), 'Gr\\xc3\\xb6\\xc3\\x9fe\\x1b\n')
        screen, terminal = pty.openpty()
        self.addCleanup(os.close, screen)
        self.addCleanup(os.close, terminal)
        subprocess.run(scan, stdout=terminal, check=True, timeout=60)
        self.assertEqual(os.read(screen, 100).decode().strip(), 'Größe\\x1b')


if __name__ == '__main__':
    main()
