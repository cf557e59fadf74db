# SPDX-License-Identifier: Apache-2.0
"""The client on builds of Python that lack optional parts, as conda-forge's does."""

import os
import sys

from harness import main, run
from input_harness import InputTest, metaring

# Prints every file that the client opens for writing.
CONNECT = """
import os, sys
vars(os).pop('memfd_create', None)
sys.modules.update(dict.fromkeys(sys.argv[2:]))
import metaring
sys.addaudithook(lambda event, args: event == 'open' and isinstance(args[0], (str, bytes))
                 and args[2] & (os.O_WRONLY | os.O_RDWR) and print(args[0]))
print(metaring.Client(config=sys.argv[1], timeout=60).health_check().health.name)
"""


class Builds(InputTest):
    def setUp(self) -> None:
        super().setUp()
        self.kvnode.start()

    def assert_connects(self, *missing_modules: str) -> None:
        environment = {**os.environ, 'PYTHONPATH': os.path.dirname(metaring.__path__[0])}
        self.assertEqual(run(sys.executable, '-B', '-c', CONNECT, self.config, *missing_modules,
                             env=environment), 'OK\n')

    def test_without_memfd_create_an_indented_key_is_still_accepted(self) -> None:
        key = self.directory / 'indented.key'
        key.write_text(''.join(f'  {line}\n' for line in
                               (self.pki / 'root.key').read_text().splitlines()))
        self.write_config(key=key)
        self.assert_connects()

    def test_without_ctypes_too(self) -> None:
        self.write_config()
        self.assert_connects('ctypes')


if __name__ == '__main__':
    main()
