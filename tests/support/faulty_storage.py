# SPDX-License-Identifier: Apache-2.0
"""Gives a node storage that a test can break while the node runs. The faults outlast its restarts.

    cluster = harness.Cluster(3, start=False)
    storage = faulty_storage.Storage(cluster['n1'])     # before the node starts
    cluster.start()
    storage.set(reads=FAIL, syncs=STALL)
    harness.until(storage.hits)                         # the node has met the fault
    storage.set()                                       # the fault has passed
    storage.bad_sector(b'text of a message')
    faulty_storage.flip(cluster['n2'], b'text of a message')    # needs no Storage

A node serves recent messages from its memory. After a restart, it reads them from its storage.
Failing reads allow the mishap `unreadable` for each log of that node. For other faults, the test names the logs.
"""

import contextlib
import mmap
import os
import signal
import struct
from collections.abc import Iterator
from pathlib import Path

import harness

LIBRARY = harness.BUILD / 'tests/storage/storage.so'
WORK, FAIL, STALL, SLOW = range(4)  # a slow call takes 300 ms
SECTOR = 4096

# The layout of `struct faults` in tests/storage/storage.c.
SECTORS_MAX, SECTOR_ENTRY, PATH_MAX = 64, 16, 4096
HITS_AT, COUNT_AT, SECTORS_AT = 32, 40, 48
FOLDER_AT = SECTORS_AT + SECTORS_MAX * SECTOR_ENTRY

_held: set[harness.Node] = set()


def _is_idle(node: harness.Node) -> bool:
    """A shard that runs, or waits for its disk, may have read a batch that it is about to write elsewhere."""
    stats = [stat for pid in node.pids('shard') for stat in Path('/proc').glob(f'{pid}/task/*/stat')]
    return not any(stat.read_text().rsplit(')', 1)[1].split()[0] in 'RD' for stat in stats)


@contextlib.contextmanager
def held_still(*nodes: harness.Node) -> Iterator[None]:
    """Suspends the nodes, so that they neither move nor repair anything until all damage is done. May be nested."""
    with contextlib.ExitStack() as stack:
        for node in set(nodes) - _held:
            harness.until(lambda: _is_idle(node), f'{node.name} to be idle')
            _held.add(node)
            stack.callback(_held.remove, node)
            stack.callback(node.signal, signal.SIGCONT)
            node.signal(signal.SIGSTOP)
        yield


def places(node: harness.Node, text: bytes, files: str = '**/*') -> list[tuple[Path, int]]:
    """Each file and offset at which the node stores `text`; waits until there is one. `files` is a glob."""
    def search() -> list[tuple[Path, int]]:
        found = []
        for path in filter(Path.is_file, sorted(node.data.glob(files))):
            try:
                content, at = path.read_bytes(), -1
            except FileNotFoundError:  # reclaimed: the text may be in a file that is not listed
                return []
            while (at := content.find(text, at + 1)) >= 0:
                found.append((path, at))
        return found
    return list(harness.until(search, f'{text!r} in the files of {node.name}'))


@contextlib.contextmanager
def held_places(node: harness.Node, text: bytes, files: str) -> Iterator[list[tuple[Path, int]]]:
    places(node, text, files)  # the node may have yet to write the text
    with held_still(node):
        yield places(node, text, files)


def flip(node: harness.Node, text: bytes, files: str = '**/*') -> None:
    """Change one bit of `text`, wherever the node stores it."""
    with held_places(node, text, files) as found:
        for path, at in found:
            with path.open('r+b', buffering=0) as file:
                os.pwrite(file.fileno(), bytes([text[0] ^ 1]), at)


class Storage:
    def __init__(self, node: harness.Node, subfolder: str = '') -> None:
        if not LIBRARY.exists():
            raise harness.Failed(f'{LIBRARY} is missing: build the tests')
        self.node, self.sectors = node, 0
        self.file = node.folder / 'storage'
        self.file.write_bytes(bytes(FOLDER_AT) + bytes(node.data / subfolder).ljust(PATH_MAX, b'\0'))
        with self.file.open('r+b') as file:
            self.shared = mmap.mmap(file.fileno(), 0)
        others = node.env.get('LD_PRELOAD', os.environ.get('LD_PRELOAD', ''))
        node.env.update(STORAGE_FILE=str(self.file), LD_PRELOAD=f'{LIBRARY} {others}'.strip())

    def _store(self, at: int, *numbers: int) -> None:
        packed = struct.pack(f'{len(numbers)}q', *numbers)
        self.shared[at:at + len(packed)] = packed

    def set(self, reads: int = WORK, syncs: int = WORK, files: int = WORK, lookups: int = WORK) -> None:
        """Reads and syncs fail with EIO. `files`: names in the data folder are missing. `lookups`: host names are."""
        if reads == FAIL:
            harness.allow(rf'{self.node.name} \S+ unreadable')
        self._store(0, reads, syncs, files, lookups)

    def hits(self) -> int:
        """How many calls have failed or stalled so far."""
        return int(struct.unpack_from('q', self.shared, HITS_AT)[0])

    def bad_sector(self, text: bytes, files: str = '**/*') -> None:
        """Each block in which `text` now begins becomes unreadable. A copy that the node writes elsewhere is good."""
        with held_places(self.node, text, files) as found:
            for path, at in found:
                self.bad_sector_at(path, at)

    def bad_sector_at(self, path: Path, offset: int) -> None:
        """The block stays bad when it is written, and when its file is renamed."""
        assert self.sectors < SECTORS_MAX
        held = self.node.cluster.cleanup.enter_context(path.open('rb'))  # so that no later file gets the inode
        self._store(SECTORS_AT + self.sectors * SECTOR_ENTRY, os.fstat(held.fileno()).st_ino, offset - offset % SECTOR)
        self.sectors += 1
        self._store(COUNT_AT, self.sectors)

    def mend_sectors(self) -> None:
        self.sectors = 0
        self._store(COUNT_AT, 0)
