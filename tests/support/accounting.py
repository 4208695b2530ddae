# SPDX-License-Identifier: Apache-2.0
"""The rules that hold for the messages of every run with faults. Each suite reads its own clients' records into an
Account, and knows which of its faults excuse a violation."""

import collections


class Account:
    """The messages of one queue or subscription, by any key. A place identifies a stored copy, as an offset does."""

    def __init__(self, sent=(), receipted=()):
        self.sent, self.receipted = {*sent, *receipted}, list(receipted)
        self.arrivals, self.arrivals_as_new = collections.Counter(), collections.Counter()
        self.places, self.keys_at = collections.defaultdict(set), collections.defaultdict(set)

    def stored(self, key, place):
        self.places[key].add(place)
        self.keys_at[place].add(key)

    def arrived(self, key, place=None, as_new=False):
        """`as_new`: the delivery was not marked as a redelivery."""
        self.arrivals[key] += 1
        self.arrivals_as_new[key, place] += as_new
        if place is not None:
            self.stored(key, place)

    def lost(self):
        """The keys that have a receipt, but never arrived."""
        return [key for key in self.receipted if key not in self.arrivals]

    def invented(self):
        """The keys that arrived, although they were never sent here, or were refused."""
        return [key for key in self.arrivals if key not in self.sent]

    def stored_twice(self):
        """{key: its places}"""
        return {key: places for key, places in self.places.items() if len(places) > 1}

    def shared_places(self):
        """{place: the keys that were found there}"""
        return {place: keys for place, keys in self.keys_at.items() if len(keys) > 1}

    def unmarked_repeats(self):
        """The (key, place) that arrived more than once as new. A slow connection may bring the new one last."""
        return [copy for copy, count in self.arrivals_as_new.items() if count > 1]
