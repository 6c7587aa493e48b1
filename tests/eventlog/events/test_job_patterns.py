"""The patterns of tokens, webhooks and filters."""

from fnmatch import fnmatchcase
from itertools import product

from slimjobs.eventlog.events.roles import matches


def texts(letters, longest):
    return ["".join(each) for length in range(1, longest + 1) for each in product(letters, repeat=length)]


def test_star_means_what_it_means_in_a_shell():
    for job, pattern in product(texts("ab", 4), texts("ab*", 5)):
        assert matches(job, pattern) == fnmatchcase(job, pattern), (job, pattern)
