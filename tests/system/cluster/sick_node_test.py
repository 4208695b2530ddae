# SPDX-License-Identifier: Apache-2.0
"""A sick node is named, and its work goes to the others. sick_verdicts_test.py has the longer cases."""

import harness  # noqa: F401
import ailments
import network
import verdicts


class SickNode(verdicts.Case):
    def test_a_starved_controller_is_avoided(self):
        controller, *_ = self.form()
        self.expect_reactions(ailments.starve, controller)


if __name__ == '__main__':
    network.main()
