"""Plays the scenarios of `scenarios.json`: black-box tests of a cluster, independent of any implementation.

A scenario says who votes and what the disks hold, and then, step by step, what happens and what must be seen. The steps
are the functions in `STEPS`, and what can be expected is in `FACTS`. A `SafetyChecker` checks the safety properties
after every step that lets something happen. `scenarios.json` explains its terms at its beginning.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final

from slimjobs.eventlog.raft import (
    ChangeKind,
    Entry,
    EntryKind,
    HardState,
    Index,
    Membership,
    MembershipChange,
    Message,
    NodeId,
    Role,
    Term,
)
from slimjobs.eventlog.raft.messages import (
    Append,
    AppendResponse,
    CommitNotice,
    Heartbeat,
    HeartbeatResponse,
    PreVoteRequest,
    PreVoteResponse,
    SnapshotOffer,
    TimeoutNow,
    VoteRequest,
    VoteResponse,
)
from tests.eventlog.raft.support.cluster import Blocks, Cluster, with_options
from tests.eventlog.raft.support.safety_checker import SafetyChecker
from tests.eventlog.raft.support.simulated import Disk, Node, Snapshot

Json = Mapping[str, Any]  # parsed JSON has no narrower type

HEARTBEATS: Final = (Heartbeat, HeartbeatResponse, CommitNotice)
CLASSES: Final[Mapping[str, tuple[type[Message], ...]]] = {
    "vote": (VoteRequest, VoteResponse),
    "prevote": (PreVoteRequest, PreVoteResponse),
    "append": (Append, AppendResponse, *HEARTBEATS),
    "entries": (Append,),
    "append_req": (Append,),
    "append_resp": (AppendResponse,),
    "heartbeat": HEARTBEATS,
    "snapshot": (SnapshotOffer,),
    "snap_req": (SnapshotOffer,),
    "timeout_now": (TimeoutNow,),
}
ROLES: Final = {
    Role.FOLLOWER: "follower",
    Role.PRE_CANDIDATE: "candidate",
    Role.CANDIDATE: "candidate",
    Role.LEADER: "leader",
}
KINDS: Final = {
    "add_voter": ChangeKind.ADD_VOTER,
    "add_learner": ChangeKind.ADD_LEARNER,
    "remove": ChangeKind.REMOVE,
}
IMMEDIATE_FACTS: Final = {"not_applied", "commit_at_most", "inflight_entries_max"}
"""Facts that are checked at once, without waiting: time could only break them."""


class Scenario:
    """A cluster, and the state of the scenario that runs on it."""

    def __init__(self, spec: Json) -> None:
        config = spec["config"]
        self.cluster = Cluster(with_options(config.get("options", {})))
        self.genesis = Membership(tuple(config["voters"]), tuple(config["learners"]))
        self.safety = SafetyChecker(self.cluster)
        self.read_tokens: dict[str, int] = {}
        for node in (*config["voters"], *config["learners"]):
            self.cluster.add(node, self.genesis, disk_with(config.get("initial", {}).get(str(node), {}), self.genesis))
        self.steps = spec["steps"]

    def play(self) -> None:
        for number, step in enumerate(self.steps):
            try:
                STEPS[step["op"]](self, step)
            except AssertionError as error:
                raise AssertionError(f"step {number} {step}: {error}") from error

    def node(self, node: int | str) -> Node:
        return self.cluster.nodes[NodeId(int(node))]

    def nodes_of(self, step: Json) -> list[int]:
        return step["nodes"] if "nodes" in step else [step["node"]] if "node" in step else []

    def settle(self, only: list[int] | tuple[()] = ()) -> None:
        self.cluster.settle(only)
        self.safety.check_all()

    def tick(self, nodes: list[int], *, settle: bool = True) -> None:
        self.cluster.tick(1, nodes, settle=settle)
        self.safety.check_all()


def disk_with(initial: Json, genesis: Membership) -> Disk:
    """A disk as the scenario describes it. A bare term t at index i stands for the payload `t<t>.i<i>`."""
    snap = initial.get("snap", {"index": 0, "term": 0, "applied": []})
    applied = tuple(payload.encode() for payload in snap["applied"])
    disk = Disk(Snapshot(Index(snap["index"]), Term(snap["term"]), genesis, applied))
    disk.hard_state = HardState(Term(initial.get("term", 0)), NodeId(initial.get("vote") or 0))
    disk.commit = Index(initial.get("commit", 0))
    disk.entries = entries_of(initial.get("log", []), disk.first_index)
    return disk


def entries_of(log: list[int | tuple[int, str]], first: int) -> list[Entry]:
    """Entries from their terms, or from pairs of term and payload."""
    entries = []
    for index, each in enumerate(log, first):
        term, payload = (each, f"t{each}.i{index}") if isinstance(each, int) else each
        entries.append(Entry(Index(index), Term(term), EntryKind.RECORD, payload.encode()))
    return entries


# The steps.


def timeout(scenario: Scenario, step: Json) -> None:
    scenario.node(step["node"]).raft.campaign()


def elect(scenario: Scenario, step: Json) -> None:
    timeout(scenario, step)
    scenario.settle()


def settle(scenario: Scenario, step: Json) -> None:
    scenario.settle(step.get("only", ()))


def tick(scenario: Scenario, step: Json) -> None:
    unit = scenario.cluster.options.election_ticks if step.get("unit") == "election" else 1
    for _ in range(int(step["n"] * unit)):
        scenario.tick(scenario.nodes_of(step), settle=step.get("settle", True))


def converge(scenario: Scenario, step: Json) -> None:
    """Wait until all nodes know one leader at the highest term, and have the same log."""
    for _ in range(step.get("election_timeouts", 60) * scenario.cluster.options.election_ticks):
        scenario.tick([])
        leader = scenario.cluster.leader()
        nodes = scenario.nodes_of(step) or list(scenario.cluster.nodes)
        if leader and {log_position(scenario.node(node)) for node in nodes} == {log_position(leader)}:
            return
    raise AssertionError("no convergence")


def log_position(node: Node) -> tuple[int, int, int]:
    return node.raft.leader, node.raft.last_index, node.raft.commit


def propose(scenario: Scenario, step: Json) -> None:
    """Propose at a node. If it only follows, the caller passes the proposal on to the leader, as in production."""
    node = scenario.node(step["node"]).raft
    accepted = scenario.cluster.propose(step["node"], step["data"])
    if not accepted and node.leader in scenario.cluster.nodes and node.role is not Role.LEADER:
        accepted = scenario.cluster.propose(node.leader, step["data"])
    assert accepted == step.get("accepted", accepted)


def read(scenario: Scenario, step: Json) -> None:
    token = scenario.read_tokens.setdefault(step["id"], len(scenario.read_tokens) + 1)
    scenario.node(step["node"]).raft.read(token)


def transfer(scenario: Scenario, step: Json) -> None:
    scenario.node(step["node"]).raft.transfer(step["to"])


def conf(scenario: Scenario, step: Json) -> None:
    ((kind, node),) = step["changes"]
    taken = scenario.node(step["node"]).raft.change_membership(MembershipChange(KINDS[kind], node))
    assert (taken is not None) == step.get("accepted", taken is not None)


def join(scenario: Scenario, step: Json) -> None:
    scenario.cluster.add(step["node"], scenario.genesis)


def partition(scenario: Scenario, step: Json) -> None:
    scenario.cluster.partition(*step["groups"])


def cut(scenario: Scenario, step: Json) -> None:
    there, back = (step["from"], step["to"]), (step["to"], step["from"])
    scenario.cluster.cut |= {there, back} if step.get("both", True) else {there}


def heal(scenario: Scenario, step: Json) -> None:
    scenario.cluster.heal()


def drop(scenario: Scenario, step: Json) -> None:
    scenario.cluster.blocks.append(blocker(step))


def blocker(step: Json) -> Blocks:
    """A function that says whether a message is among those that a `drop` names."""

    def blocks(message: Message) -> bool:
        if step.get("from") not in (None, message.sender) or step.get("to") not in (None, message.to):
            return False
        if step.get("class") == "entries":
            return isinstance(message, Append) and bool(message.entries)
        return "class" not in step or isinstance(message, CLASSES[step["class"]])

    return blocks


def lose(scenario: Scenario, step: Json) -> None:
    for (sender, to), queue in scenario.cluster.links.items():
        if step.get("from") in (None, sender) and step.get("to") in (None, to):
            queue.clear()


def hold(scenario: Scenario, step: Json) -> None:
    scenario.cluster.stalled.add(step["node"])


def unhold(scenario: Scenario, step: Json) -> None:
    scenario.cluster.stalled.discard(step["node"])


def crash(scenario: Scenario, step: Json) -> None:
    scenario.cluster.crash(*scenario.nodes_of(step))


def restart(scenario: Scenario, step: Json) -> None:
    for node in scenario.nodes_of(step):
        scenario.cluster.restart(node)
        scenario.safety.has_restarted(scenario.node(node))


def compact(scenario: Scenario, step: Json) -> None:
    scenario.node(step["node"]).compact(step.get("keep", 0))


def inject(scenario: Scenario, step: Json) -> None:
    """Deliver a message that the scenario writes out, and check the response, which is not delivered."""
    node, spec = scenario.node(step["node"]), step["msg"]
    if spec["kind"] == "snap_req":
        snapshot = Snapshot(spec["index"], spec["last_term"], Membership(tuple(spec["voters"])), tuple(spec["applied"]))
        node.fetch = lambda _: snapshot
    node.raft.step(build_message(spec, node.id))
    if not step.get("drain", True):
        return
    node.settle()
    responses, node.outbox = [message for message in node.outbox if message.to == spec["from"]], []
    scenario.safety.check_all()
    if "reply" in step:
        expect_reply(step["reply"], responses)


def build_message(spec: Json, to: NodeId) -> Message:
    sender, term = NodeId(spec["from"]), Term(spec["term"])
    match spec["kind"]:
        case "vote_req":
            return VoteRequest(sender, to, term, spec["last_index"], spec["last_term"])
        case "vote_resp":
            return VoteResponse(sender, to, term, spec["granted"])
        case "append_req":
            entries = tuple(entries_of(spec["entries"], spec["prev_index"] + 1))
            return Append(sender, to, term, spec["prev_index"], spec["prev_term"], spec["commit"], entries)
        case "append_resp":
            return AppendResponse(sender, to, term, spec["success"], spec["match"])
        case "snap_req":
            return SnapshotOffer(sender, to, term, spec["index"], spec["last_term"], Membership(tuple(spec["voters"])))
    raise ValueError(f"no scenario injects {spec['kind']}")


def expect_reply(expected: Json, responses: list[Message]) -> None:
    if not responses:
        refused = expected.get("granted") is False or expected.get("success") is False
        assert expected.get("none") or (expected.get("silence_ok") and refused), "no response"
        return
    assert not expected.get("none"), f"unexpected {responses}"
    match responses[-1]:
        case VoteResponse() as vote:
            assert vote.granted == expected["granted"], vote
        case AppendResponse() as response:
            assert response.accepted == expected["success"], response
            assert response.index == expected.get("match", response.index), response
        case other:
            raise AssertionError(f"unexpected response {other}")


def expect(scenario: Scenario, step: Json) -> None:
    """Check that the facts hold now, or after a few heartbeats, which spread what is not sent at once."""
    facts = {name: value for name, value in step.items() if name in FACTS}
    unknown = step.keys() - facts.keys() - {"op", "note", "within", "leader_any_term"}
    assert not unknown, f"no such facts: {unknown}"
    extra_ticks = 0 if IMMEDIATE_FACTS & facts.keys() else step.get("within", 3)
    for remaining in range(extra_ticks, -1, -1):
        try:
            check(scenario, facts)
        except AssertionError:
            if remaining == 0:
                raise
            scenario.tick([])
        else:
            return


def check(scenario: Scenario, facts: Json) -> None:
    scenario.safety.check_all()
    for name, value in facts.items():
        FACTS[name](scenario, value)


# The facts. Most of them give a value for each node.


def of_each(view: Callable[[Node], object]) -> Callable[[Scenario, Any], None]:
    """The fact that this view of each named node has the value given for it."""

    def fact(scenario: Scenario, values: Json) -> None:
        seen = {node: view(scenario.node(node)) for node in values}
        assert seen == values, f"seen {seen}"

    return fact


def equal_on(view: Callable[[Node], object]) -> Callable[[Scenario, Any], None]:
    """The fact that this view is the same for all named nodes."""

    def fact(scenario: Scenario, nodes: list[int]) -> None:
        views = [view(scenario.node(node)) for node in nodes]
        assert views == views[:1] * len(views), f"seen {views}"

    return fact


def payloads(node: Node) -> list[str]:
    return [payload.decode() for payload in node.applied]


def payloads_in_log(node: Node) -> list[str]:
    return [entry.payload.decode() for entry in node.log() if entry.kind is EntryKind.RECORD]


def end_of_log(node: Node) -> tuple[object, ...]:
    return node.raft.last_index, *node.log()[-1:]


def leader(scenario: Scenario, expected: int | None) -> None:
    if expected is None:
        leaders = [node.id for node in scenario.cluster.live() if node.raft.role is Role.LEADER]
        assert not leaders, f"{leaders} lead"
    else:
        leader_in(scenario, [expected])


def leader_in(scenario: Scenario, expected: list[int]) -> None:
    found = scenario.cluster.leader()
    assert found, "no leader"
    assert found.id in expected, f"{found.id} leads"


def roles(scenario: Scenario, expected: Json) -> None:
    for node, allowed in expected.items():
        role = ROLES[scenario.node(node).raft.role]
        assert role in (allowed if isinstance(allowed, list) else [allowed]), f"{node} is a {role}"


def applied_includes(scenario: Scenario, expected: Json) -> None:
    for node, some in expected.items():
        assert set(some) <= set(payloads(scenario.node(node))), f"{node} has applied {payloads(scenario.node(node))}"


def not_applied(scenario: Scenario, unwanted: list[str]) -> None:
    for node in scenario.cluster.live():
        assert not set(unwanted) & set(payloads(node)), f"{node.id} has applied {payloads(node)}"


def commit_at_most(scenario: Scenario, expected: Json) -> None:
    for node, maximum in expected.items():
        assert scenario.node(node).raft.commit <= maximum


def first_index_min(scenario: Scenario, expected: Json) -> None:
    for node, minimum in expected.items():
        assert scenario.node(node).raft.log.first_index >= minimum


def reads(scenario: Scenario, expectations: Json) -> None:
    """A read is answered once its index is applied on the node that was asked."""
    for name, expected in expectations.items():
        token = scenario.read_tokens[name]
        answered = {
            node.id: payloads(node)
            for node in scenario.cluster.live()
            if node.reads.get(token, node.applied_index + 1) <= node.applied_index
        }
        if expected == "pending":
            assert not answered, f"{name} was answered"
        else:
            assert expected["node"] in answered, f"{name} was answered by {answered.keys()}"
            assert all(set(expected["sees"]) <= set(seen) for seen in answered.values())


def config(scenario: Scenario, expected: Json) -> None:
    for node, parts in expected.items():
        membership = scenario.node(node).raft.membership
        seen = {"voters": sorted(membership.voters), "learners": sorted(membership.learners)}
        assert seen | parts == seen, f"{node} has {seen}"


def inflight_entries_max(scenario: Scenario, expected: Json) -> None:
    for link, maximum in expected.items():
        sender, to = map(NodeId, map(int, link.split("->")))
        appends = [m for m in scenario.cluster.links[sender, to] if isinstance(m, Append) and m.entries]
        assert len(appends) <= maximum, f"{len(appends)} on {link}"


def sent(scenario: Scenario, link: str, kind: str) -> int:
    sender, to = map(int, link.split("->"))
    messages = [m for m in scenario.cluster.sent if (m.sender, m.to) == (sender, to)]
    return sum(isinstance(message, CLASSES[kind]) for message in messages)


def snapshots_sent_min(scenario: Scenario, expected: Json) -> None:
    for link, minimum in expected.items():
        assert sent(scenario, link, "snap_req") >= minimum


def messages_sent_max(scenario: Scenario, expected: Json) -> None:
    for link_and_kind, maximum in expected.items():
        link, kind = link_and_kind.split(" ")
        assert sent(scenario, link, kind) <= maximum


STEPS: Final[Mapping[str, Callable[[Scenario, Json], None]]] = {
    each.__name__: each
    for each in (
        *(
            timeout,
            elect,
            settle,
            tick,
            converge,
            propose,
            read,
            transfer,
            conf,
            join,
            partition,
            cut,
            heal,
            drop,
            lose,
        ),
        *(hold, unhold, crash, restart, compact, inject, expect),
    )
}
FACTS: Final[Mapping[str, Callable[[Scenario, Any], None]]] = {
    "leader": leader,
    "leader_in": leader_in,
    "roles": roles,
    "term": of_each(lambda node: node.raft.term),
    "terms_equal": equal_on(lambda node: node.raft.term),
    "vote": of_each(lambda node: node.raft.vote or None),
    "leader_known": of_each(lambda node: node.raft.leader or None),
    "applied": of_each(payloads),
    "applied_includes": applied_includes,
    "applied_equal": equal_on(payloads),
    "not_applied": not_applied,
    "commit_index": of_each(lambda node: node.raft.commit),
    "commit_at_most": commit_at_most,
    "log_terms": of_each(lambda node: [entry.term for entry in node.log()]),
    "last_index": of_each(lambda node: node.raft.last_index),
    "logs_equal": equal_on(end_of_log),
    "data_in_log": of_each(payloads_in_log),
    "first_index_min": first_index_min,
    "reads": reads,
    "config": config,
    "inflight_entries_max": inflight_entries_max,
    "snapshots_sent_min": snapshots_sent_min,
    "messages_sent_max": messages_sent_max,
}
