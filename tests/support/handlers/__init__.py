# SPDX-License-Identifier: Apache-2.0
"""A seeded check of what the handlers of real programs see. judging.py lists the promises.

    drawing.py      a seed becomes plans: mailboxes, styles of programs, jobs and failures
    troubles.py     and further plans, with bad jobs and broken workers
    playing.py      carries the plans out on three nodes
    programs.py     starts program.c and amqp_worker.py, and cuts their connections
    history.py      reads their logs
    excuses.py      finds the jobs for which nobody can promise anything
    judging.py      finds broken promises
"""
