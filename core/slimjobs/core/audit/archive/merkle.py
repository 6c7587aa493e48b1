"""The Merkle tree of RFC 6962 §2.1, built leaf by leaf in logarithmic memory."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from hashlib import sha256


def leaf_hash(data: bytes) -> bytes:
    return sha256(b"\x00" + data).digest()


def _node_hash(left: bytes, right: bytes) -> bytes:
    return sha256(b"\x01" + left + right).digest()


class MerkleTree:
    """`subtrees` are the roots of the complete subtrees, the largest first: one for each bit that is set in `size`."""

    def __init__(self, size: int = 0, subtrees: Iterable[bytes] = ()) -> None:
        self.size, self.subtrees = size, list(subtrees)

    def extend(self, leaves: Iterable[bytes]) -> None:
        """Append leaves, given as their hashes."""
        subtrees = self.subtrees
        for node in leaves:
            carry = self.size
            while carry & 1:
                node = _node_hash(subtrees.pop(), node)
                carry >>= 1
            subtrees.append(node)
            self.size += 1

    def root(self) -> bytes:
        node = self.subtrees[-1] if self.subtrees else sha256().digest()
        for left in reversed(self.subtrees[:-1]):
            node = _node_hash(left, node)
        return node


def sized_subtrees(first: int, end: int, roots: Iterable[bytes]) -> Iterator[tuple[int, bytes]]:
    """Pair the roots of the largest complete subtrees from leaf `first` to before `end` with their sizes."""
    for root in roots:
        size = 1 << (end - first).bit_length() >> 1
        size = min(size, first & -first or size)
        yield size, root
        first += size


def join_subtrees(first: int, subtrees: Iterable[tuple[int, bytes]]) -> tuple[bytes, ...]:
    """Join adjacent subtrees, given by size and root from the leaf `first` on, into the largest complete ones."""
    joined: list[tuple[int, bytes]] = []
    end = first
    for size, node in subtrees:
        end += size
        while joined and joined[-1][0] == size and end % (2 * size) == 0:
            size, node = 2 * size, _node_hash(joined.pop()[1], node)
        joined.append((size, node))
    return tuple(node for _, node in joined)


class InclusionProver:
    """Builds a tree, and collects the audit paths (§2.1.1) of chosen leaves on the way."""

    def __init__(self) -> None:
        self._size = 0
        self._subtrees: list[tuple[bytes, tuple[int, ...]]] = []  # each root, with the chosen leaves below it
        self._paths: dict[int, list[bytes]] = {}

    def append(self, leaf: bytes, *, chosen: bool) -> None:
        if chosen:
            self._paths[self._size] = []
        self.append_subtree(1, leaf, (self._size,) if chosen else ())

    def append_subtree(self, size: int, root: bytes, chosen: tuple[int, ...] = ()) -> None:
        """Append a complete subtree, whose size must divide that of the tree."""
        self._subtrees.append((root, chosen))
        carry = self._size // size
        while carry & 1:
            self._join()
            carry >>= 1
        self._size += size

    def finish(self) -> dict[int, list[bytes]]:
        """The path of each chosen leaf, by its number. No leaf may be appended afterwards."""
        while len(self._subtrees) > 1:
            self._join()
        return self._paths

    def _join(self) -> None:
        right, in_right = self._subtrees.pop()
        left, in_left = self._subtrees.pop()
        for number in in_left:
            self._paths[number].append(right)
        for number in in_right:
            self._paths[number].append(left)
        self._subtrees.append((_node_hash(left, right), in_left + in_right))


def is_included(leaf: bytes, number: int, path: Sequence[bytes], size: int, root: bytes) -> bool:
    """Whether the path proves that the tree of this size and root has the leaf at this position."""
    if not 0 <= number < size:
        return False
    node, last, siblings = leaf, size - 1, iter(path)
    while last:
        if number & 1 or number < last:  # otherwise the node is the last of its level, and has no sibling there
            if (sibling := next(siblings, None)) is None or len(sibling) != len(node):
                return False
            node = _node_hash(sibling, node) if number & 1 else _node_hash(node, sibling)
        number, last = number >> 1, last >> 1
    return next(siblings, None) is None and node == root
