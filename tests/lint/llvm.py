# SPDX-License-Identifier: Apache-2.0
#
# Major versions of clang-format lay out the same code differently. The tree can satisfy only one
# version, that of Debian 12.
"""The LLVM version that the rule `format` needs."""

import re
import shutil
import subprocess

VERSION = 14
SKIPPED = 77


def reason_to_skip(tool: str) -> str | None:
    """None unless `tool` reports another version. A missing or broken tool must fail its rule."""
    if not shutil.which(tool):
        return None
    output = subprocess.run([tool, '--version'], capture_output=True, text=True, check=False).stdout
    found = re.search(r'version (\d+)\.', output)
    if not found or int(found[1]) == VERSION:
        return None
    return f'needs {tool} {VERSION}, not {found[1]}; run it through `packaging/in-debian.sh 12`'
