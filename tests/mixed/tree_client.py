# SPDX-License-Identifier: Apache-2.0
"""A client that builds small private trees, one after the other, and reads them back.

It reads the current tree through its own access and through the others. A finished tree stays for a
while, so that it lives through faults. It is then checked once more and removed.
"""

import collections
import itertools
import random

from board import QUIET
from client import Failed, Setting, recording
from file_access import Access, ApiAccess
from file_client import FileClient
from mount_access import MountAccess
from outcome import Violation
from tree_model import Change, Tree, TreeModel

_CHANGES_PER_TREE = 40
_FINISHED_TREES = 8
_FILES_MAX = 6
_SIZES = (10, 10, 300, 300, 5000, 5000, 5000, 70_000)


def random_change(chance: random.Random, tree: Tree, root: str, new_name: str) -> Change:
    """A change that must succeed in this tree."""
    if not tree:
        return Change('mkdir', root)
    files = [path for path, content in tree.items() if content is not None]
    directories = [path for path, content in tree.items() if content is None]
    new_path = f'{chance.choice(directories)}/{new_name}'
    data, sync = chance.randbytes(chance.choice(_SIZES)), chance.random() < 0.1
    choices = []
    if len(files) < _FILES_MAX:
        choices += [Change('create', new_path, data, sync=sync)] * 3
    if len(directories) < 3:
        choices.append(Change('mkdir', new_path))
    if files:
        path = chance.choice(files)
        offset = chance.randrange(len(tree[path] or b'') + 100)
        target = chance.choice([new_path, *(each for each in files if each != path)])
        choices += [Change('write', path, data, offset, sync=sync),
                    Change('append', path, data[:5000], sync=sync),
                    Change('rename', path, target=target)] * 2
        choices += [Change('truncate', path, offset=offset), Change('unlink', path)]
    directory = chance.choice(directories)
    if directory != root:
        is_empty = not any(path.startswith(f'{directory}/') for path in tree)
        choices.append(Change('rmdir', directory) if is_empty
                       else Change('rename', directory, target=f'{root}/{new_name}'))
    return chance.choice(choices)


class TreeClient(FileClient):
    def __init__(self, setting: Setting, access: Access, accesses: list[Access]) -> None:
        super().__init__(setting, access, 'tree')
        self.subject = 'private tree'
        self._others = [each for each in accesses if each is not access]
        self._home = f'private/{access.name}'
        self._names = map(str, itertools.count())
        self._finished: collections.deque[tuple[str, TreeModel]] = collections.deque()
        self._unchecked: set[str] = set()  # trees that are half removed, or were reported
        self._root, self._model = self._new_tree()

    def step(self) -> None:
        self.access.set_timeout(self.timeout())
        choice = self.chance.random()
        if len(self._finished) > _FINISHED_TREES and self.phase() == QUIET:
            self._retire_oldest()
        elif len(self._model) >= _CHANGES_PER_TREE:
            self._finish_tree()
        elif choice < 0.15:
            reader = self.access if choice > 0.04 else self.chance.choice(self._others)
            if not self._check(self._root, self._model, reader):
                self._unchecked.add(self._root)
                self._root, self._model = self._new_tree()
        else:
            for _ in range(self.chance.randint(1, 3)):
                self._change()

    def read_back(self) -> None:
        readers = MountAccess('fresh', self.addresses.fresh_mount), ApiAccess('api', self.addresses)
        trees = dict([*self._finished, (self._root, self._model)])
        for (root, model), reader in zip(trees.items(), itertools.cycle(readers)):
            self._check(root, model, reader)
        names = {f'{self._home}/{name}' for name in readers[0].entries(self._home) or ()}
        returned = names - trees.keys() - self._unchecked
        if returned:
            self.report(Violation('a removed tree came back', str(sorted(returned))), self.subject)

    def _new_tree(self) -> tuple[str, TreeModel]:
        return f'{self._home}/{next(self._names)}', TreeModel(isinstance(self.access, ApiAccess))

    def _finish_tree(self) -> None:
        if len(self._model):
            self._finished.append((self._root, self._model))
        self._root, self._model = self._new_tree()

    def _change(self) -> None:
        change = random_change(self.chance, self._model.expected(), self._root, next(self._names))
        if change.kind == 'create' and isinstance(self.access, ApiAccess):
            change = change._replace(data=b'')
        try:
            with recording(self._model.begin(change, self.new_write(None))):
                self.access.apply(change)
        except Failed:
            self._finish_tree()
            raise

    def _check(self, root: str, model: TreeModel, reader: Access) -> bool:
        """Returns false after a finding."""
        reader.set_timeout(self.timeout())
        seen = reader.read_tree(root)
        violation = model.check(seen)
        self.report(violation, f'private tree, read through '
                    f'{"the writer" if reader is self.access else reader.kind}')
        return violation is None

    def _retire_oldest(self) -> None:
        root, model = self._finished[0]
        is_right = self._check(root, model, self.chance.choice(self._others))
        self._finished.popleft()
        self._unchecked.add(root)
        if not is_right:
            return
        for path, content in sorted(self.access.read_tree(root).items(), reverse=True):
            self.access.apply(Change('rmdir' if content is None else 'unlink', path))
        self.access.sync(self._home)
        self._unchecked.remove(root)
