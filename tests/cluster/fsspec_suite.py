# SPDX-License-Identifier: Apache-2.0
"""The fixtures of fsspec's abstract test suite, for pytest. soak_fsspec.py runs it, and gives it a
cluster in METARING_CONFIG and a volume in METARING_VOLUME."""

import os
import uuid
from typing import Any

import pytest
from fsspec.tests import abstract

from metaring.fsspec_filesystem import MetaringFileSystem


class Fixtures(abstract.AbstractFixtures):
    @pytest.fixture
    def fs(self) -> Any:
        return MetaringFileSystem(auto_mkdir=True)  # as fsspec tests its local filesystem

    @pytest.fixture
    def fs_path(self, fs: Any) -> str:
        path = f'{os.environ["METARING_VOLUME"]}/{uuid.uuid4().hex}'
        fs.mkdir(path)
        return path


# The suites are found by name, so that those of a later fsspec run too. Each gets its own class,
# because two of them have a test of the same name.
globals().update({f'Test{name}': type(f'Test{name}', (suite, Fixtures), {})
                  for name, suite in vars(abstract).items() if name.endswith('Tests')})
