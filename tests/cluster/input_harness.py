# SPDX-License-Identifier: Apache-2.0
"""A node, and both clients on one configuration file, for tests that they accept the same input."""

import os
import sys

from harness import ROOT, run
from node_harness import KVCTL, NodeTest

sys.path.insert(0, os.environ.get('METARING_PYTHON', str(ROOT / 'build/release/python')))
import metaring  # noqa: E402

TIMEOUT_SECONDS = 60


class InputTest(NodeTest):
    def setUp(self):
        super().setUp()
        self.kvnode = self.node()
        self.kvnode.cert('create-admin', 'root')
        self.pki = self.kvnode.pki
        self.config = self.directory / 'kvctl.toml'

    def write_config(self, **changes):
        """Values are strings unless they begin with '['; None leaves a key out."""
        values = {'endpoints': f'["{self.kvnode.address or "127.0.0.1:1"}"]',
                  'ca': self.pki / 'ca.crt', 'cert': self.pki / 'root.crt',
                  'key': self.pki / 'root.key', **changes}
        self.config.write_text(''.join(
            f'{key} = {value}\n' if str(value).startswith('[') else f'{key} = "{value}"\n'
            for key, value in values.items() if value is not None), encoding='utf-8')
        return self.config

    def kvctl(self, *arguments, config=None, status=0):
        return run(KVCTL, '--config', config or self.config, *arguments, status=status)

    def client(self, config=None):
        client = metaring.Client(config=config or self.config, timeout=TIMEOUT_SECONDS)
        self.addCleanup(client.close)
        return client

    def both_accept(self, config):
        self.kvctl('health', config=config)
        self.assertEqual(self.client(config).health_check().health, metaring.Health.OK)

    def both_refuse(self, config, says, status=2):
        self.assertRegex(self.kvctl('health', config=config, status=status), says)
        with self.assertRaisesRegex(metaring.Error, says):
            self.client(config).health_check()
