# SPDX-License-Identifier: Apache-2.0
"""Builds singles.c with the libraries of MAILROOMD's build folder, and runs it."""
import subprocess
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]


def publish(node: Any, mailbox: str, count: int, size: int, delay_ms: tuple[int, int] = (0, 0),
            priorities: int = 1, ttl_ms: int = 0) -> None:
    """Publish through a node of the harness, one message in each batch, with a random delay in this range."""
    program, built = node.cluster.folder / 'singles', Path(node.program).resolve().parents[1] / 'proto'
    if not program.exists():
        libraries = [built / 'libbatch.a', built / 'libprotocol.a', built / 'base/libbase.a']
        subprocess.run(['cc', '-O2', '-pthread', f'-I{ROOT}', f'-I{ROOT}/proto', f'-I{built}',
                        ROOT / 'tests/bench/singles.c', *libraries, '-lprotobuf-c', '-lxxhash', '-lisal',
                        '-o', program], check=True)
    words = (node.client_port, mailbox, count, size, *delay_ms, priorities, ttl_ms)
    subprocess.run([program, *map(str, words)], check=True)
