"""Counts how good the early warnings were. A warning is a guess, so a wrong or a lacking one is no violation.

right    work of that job, which was due and not yet late, has then missed its deadline
wrong    all such work was on time, or was given up in time
lacking  a job's deadline was missed without a warning. Work that shares a deadline counts once
"""

from collections import Counter

KINDS = ("right", "wrong", "lacking")


def rated(pieces, warned_at):
    """The kind, the time and the pieces of each warning and of each lacking one. `pieces` are those of one job."""
    warned = set()
    for at in warned_at:
        pending = [each for each in pieces if each.work.due <= at < min(each.deadline.upper, each.over_at.upper)]
        missed = [each for each in pending if each.may_be_late(each.deadline.lower)]
        warned |= {each.deadline.upper for each in missed}
        yield "right" if missed else "wrong", at, missed or pending
    for deadline in sorted({each.deadline.upper for each in pieces if each.is_missed} - warned):
        yield "lacking", deadline, [each for each in pieces if each.is_missed and each.deadline.upper == deadline]


def summary(kinds: Counter):
    sent = kinds["right"] + kinds["wrong"]
    share = f" ({kinds['right'] / sent:.0%} of those sent are right)" if sent else ""
    return ", ".join(f"{kinds[each]} {each}" for each in KINDS) + share
