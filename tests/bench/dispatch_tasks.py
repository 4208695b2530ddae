# SPDX-License-Identifier: Apache-2.0
"""The job of dispatch.py, as a function and as a Celery task."""

import os
import time

from celery import Celery

app = Celery('dispatch_tasks')
app.conf.task_acks_late = bool(os.environ.get('ACKS_LATE'))


def work(path: str, published: float, seconds: float) -> None:
    """Sleeps, and then appends the time for which the job has waited to the file."""
    waited = time.monotonic() - published
    time.sleep(seconds)
    with open(path, 'a') as file:
        file.write(f'{waited}\n')


app.task(work, name='work')
