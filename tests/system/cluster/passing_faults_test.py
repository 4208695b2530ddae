# SPDX-License-Identifier: Apache-2.0
# tests/run: slow
"""The table of support/passing_faults.py, without the rows that storage_waits_test.py runs."""
import harness
import network
import passing_faults


class PassingFaults(harness.Case):
    pass


passing_faults.add_tests(PassingFaults, passing_faults.ROWS.keys() - passing_faults.IN_EACH_RUN)

if __name__ == '__main__':
    network.main()
