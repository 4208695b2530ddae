# SPDX-License-Identifier: Apache-2.0
"""A Celery application with quorum queues, or with DEFAULTS set, with Celery's default settings.

As a program, it calls the task on each line of its input.
"""

import json
import os
import sys
import time

from celery import Celery

if 'DEFAULTS' in os.environ:
    app = Celery('celery_app', broker=os.environ['BROKERS'].split())
    app.conf.update(worker_redirect_stdouts=False)
else:
    app = Celery('celery_app', broker=os.environ['BROKERS'].split(), backend='rpc://')
    app.conf.update(task_default_queue_type='quorum', task_default_exchange_type='topic',
                    task_default_exchange='tasks', task_default_routing_key='celery',
                    broker_transport_options={'confirm_publish': True}, task_acks_late=True,
                    worker_prefetch_multiplier=1, worker_redirect_stdouts=False,
                    control_queue_exclusive='EXCLUSIVE' in os.environ)


def report(**fields):
    print(json.dumps(dict(fields, at=time.time())), flush=True)


@app.task(bind=True, name='work')
def work(task, name, failures):
    if task.request.retries < failures:
        raise task.retry(countdown=1)
    report(done=name, retries=task.request.retries)
    return name.upper()


if __name__ == '__main__':
    for job in map(json.loads, sys.stdin):
        result = work.apply_async((job['name'], job.get('failures', 0)), countdown=job.get('delay'),
                                  priority=job.get('priority'))
        report(sent=job['name'], result=result.get(timeout=60) if job.get('wait') else None)
