"""Counts how good the early warnings were. A warning is a guess, so a wrong or a lacking one is no violation.

right    the deadline that it names was then missed
wrong    all work with that deadline was on time, or was given up in time
lacking  a job's deadline was missed without a warning. Work that shares a deadline counts once
"""

from collections import Counter

KINDS = ("right", "wrong", "lacking")


def rated(pieces, warnings):
    """The kind, the time and the pieces of each warning and of each lacking one. Both arguments are of one job.

    A warning names the latest deadline that is at risk, and stands for the earlier ones too.
    """
    warned = set()
    for at, _, entry in warnings:
        deadline = entry["DeadlineTimestamp"] // 1000
        named = [each for each in pieces if each.deadline.lower <= deadline <= each.deadline.upper]
        is_right = at < deadline and any(each.may_be_late(deadline) for each in named)
        warned |= {
            each.deadline.upper for each in pieces if at < each.deadline.upper and each.deadline.lower <= deadline
        }
        yield "right" if is_right else "wrong", at, named
    for deadline in sorted({each.deadline.upper for each in pieces if each.is_missed} - warned):
        yield "lacking", deadline, [each for each in pieces if each.is_missed and each.deadline.upper == deadline]


def summary(kinds: Counter):
    sent = kinds["right"] + kinds["wrong"]
    share = f" ({kinds['right'] / sent:.0%} of those sent are right)" if sent else ""
    return ", ".join(f"{kinds[each]} {each}" for each in KINDS) + share
