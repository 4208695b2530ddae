# SPDX-License-Identifier: Apache-2.0
"""The part "features" of `compare`: each feature at two sizes, and beside a reference. rows.py explains a row."""
