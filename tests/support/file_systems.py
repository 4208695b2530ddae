# SPDX-License-Identifier: Apache-2.0
"""Real file systems in image files. They are mounted in a namespace of the test's own, and vanish with that."""
import ctypes
import fcntl
import os
import struct
import subprocess
import tempfile
import unittest
from pathlib import Path

KINDS = 'xfs', 'ext4', 'btrfs'
CHOSEN = os.environ.get('TEST_FILE_SYSTEM', '')
LARGE_MIB, USUAL_MIB_MIN = 32 << 10, 1 << 10
XFS_MIB_MIN, XFS_LOG_MIB_MIN, XFS_GROUP_MIB_MIN = 300, 64, 16
BTRFS_MIXED_MIB_MIN = 100  # on a smaller disk, metadata must not compete for the last MiB
CLONE_NEWNS = 0x20000
SHUTDOWN, WITHOUT_FLUSH = 0x8004587D, 2

if CHOSEN and CHOSEN not in KINDS:
    raise SystemExit(f'TEST_FILE_SYSTEM is {CHOSEN!r}, expected one of {", ".join(KINDS)}')


def _run(line: str, *paths: object) -> None:
    subprocess.run([*line.split(), *map(str, paths)], check=True, capture_output=True, text=True, timeout=120,
                   env={'PATH': os.environ['PATH'] + ':/usr/sbin:/sbin'})


def enter() -> bool:
    """Gives this program its own mounts, if that is permitted. Threads that run already do not see them."""
    if ctypes.CDLL(None).unshare(CLONE_NEWNS) != 0:
        return False
    return subprocess.run(['mount', '--make-rprivate', '/'], check=False).returncode == 0


def settle(folder: Path) -> None:
    """Syncs the whole file system. Before that, XFS and btrfs may report an outdated free space."""
    descriptor = os.open(folder, os.O_RDONLY)
    ctypes.CDLL(None).syncfs(descriptor)
    os.close(descriptor)


def _layout(kind: str, mib: int) -> tuple[int, str]:
    """The size of the image and the options of mkfs, so that about `mib` are left for files."""
    if mib >= USUAL_MIB_MIN:
        return mib, '-m 0 -E lazy_journal_init' if kind == 'ext4' else ''
    if kind == 'ext4':
        return mib + 4, '-m 0 -b 4096 -N 1024 -J size=4'
    if kind == 'btrfs' and mib < BTRFS_MIXED_MIB_MIN:
        return mib + 14, '-m single -d single -n 4096'
    if kind == 'btrfs':
        return mib + 5, '--mixed -m single -d single'  # a further chunk of metadata would take 16 MiB
    # XFS keeps a twentieth for itself. The log does not count as space, so it takes what the image has too much.
    whole = max((mib + XFS_LOG_MIB_MIN) * 20 // 19 + 1, XFS_MIB_MIN)
    log = whole - whole // 20 - mib
    return whole, f'-d agsize={whole - XFS_GROUP_MIB_MIN}m -l agnum=0,size={log}m'


class Volume:
    """An empty file system at `folder`. Skips the test if the machine cannot make or mount one."""

    def __init__(self, kind: str, folder: Path, mib: int = LARGE_MIB) -> None:
        self.kind, self.folder = kind, folder
        self.image = tempfile.TemporaryFile()
        self.path = f'/proc/{os.getpid()}/fd/{self.image.fileno()}'
        image_mib, options = _layout(kind, mib)
        self.image.truncate(image_mib << 20)
        try:
            _run(f'mkfs.{kind} -q {options}', self.path)
        except FileNotFoundError:
            raise unittest.SkipTest(f'mkfs.{kind} is not installed')
        try:
            self._mount()
        except subprocess.CalledProcessError as error:
            raise unittest.SkipTest(f'cannot mount {kind}: {error.stderr.strip()}')
        folder.chmod(0o700)
        if kind == 'ext4':
            (folder / 'lost+found').rmdir()

    def _mount(self) -> None:
        options = 'loop,commit=1' if self.kind == 'btrfs' else 'loop'  # freed space shows only after a commit
        _run(f'mount --no-canonicalize -t {self.kind} -o {options}', self.path, self.folder)

    def remount(self) -> None:
        _run('umount', self.folder)
        self._mount()

    def lose_power(self) -> None:
        """Drops what is not synced, and fails all calls until remount(). An older btrfs cannot, and goes on."""
        assert self.folder.is_mount(), 'that would stop a file system of the machine'
        root = os.open(self.folder, os.O_RDONLY)
        try:
            fcntl.ioctl(root, SHUTDOWN, struct.pack('I', WITHOUT_FLUSH))
        except OSError:
            if self.kind != 'btrfs':
                raise
        finally:
            os.close(root)

    def used(self) -> int:
        """The bytes that the file system counts as used, which can be more than its files show."""
        settle(self.folder)
        space = os.statvfs(self.folder)
        return (space.f_blocks - space.f_bfree) * space.f_frsize

    def close(self) -> None:
        _run('umount -l', self.folder)
        self.image.close()
