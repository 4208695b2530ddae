# SPDX-License-Identifier: Apache-2.0
"""Opens the data that earlier releases have left in tests/past, without their programs.

    cluster = self.enterContext(frozen.Cluster())
    cluster.thaw('0.6.0', 'killed')     # n1 gets that data folder
    cluster.start()

The nodes and the command line live on a fixed date, shortly after the data were made. So no time to live, schedule
or certificate depends on the day of the test.
"""

import tarfile
import time

import harness
import clocks

PAST = harness.ROOT / 'tests/past'
VERSIONS = sorted((path.name for path in PAST.glob('[0-9]*')), key=lambda name: [int(n) for n in name.split('.')])
DAY = 86400
MADE = 1_798_761_600  # 2027-01-01T00:00:00Z
CONFIG = {'limits': {'segment': '1MiB', 'message': '128KiB'}, 'failure': {'timeout': '3s'}}
X509_V_FLAG_NO_CHECK_TIME = 0x200000


def unpack(version, name, folder):
    """Returns the folder that PAST/VERSION/NAME.tar.xz contains."""
    with tarfile.open(PAST / version / f'{name}.tar.xz') as archive:
        for member in archive:
            member.uid = member.gid = -1  # root would otherwise take the archive's owner
            member.uname = member.gname = ''
            archive.extract(member, folder / version)
    return folder / version / name


def force_checkpoints(node):
    """A segment is deleted only when all its partitions have newer checkpoints."""
    segments = list(node.data.glob('shard*/**/*.seg'))
    node.cli('mailbox create filler')

    def are_deleted():
        node.cli('publish filler --count 10', 'x' * 50_000)
        node.cli('mailbox purge filler')
        return not any(segment.exists() for segment in segments)
    harness.until(are_deleted, 'checkpoints of all partitions', 3 * harness.PATIENCE)
    node.cli('mailbox delete filler')


class Cluster(harness.Cluster):
    """A cluster with TLS that has not started. Its certificates are made on the day of the data."""

    def __init__(self, count=1, config=None, **options):
        super().__init__(count, harness.merged(CONFIG, config or {}), tls=True, start=False, **options)

    def _form(self, count):
        self.env = self.plain_environment
        self.clock = clocks.Clock(self)
        self.set_date(MADE)
        super()._form(count)

    def set_date(self, seconds):
        self.clock.set(int(seconds - time.time()))

    def ssl_context(self):
        context = super().ssl_context()
        context.verify_flags |= X509_V_FLAG_NO_CHECK_TIME
        return context

    def thaw(self, version, name):
        """Returns the folder with the archive's other files."""
        folder = unpack(version, name, self.folder)
        (folder / 'data').rename(self['n1'].data)
        self.set_date(MADE + DAY)
        return folder
