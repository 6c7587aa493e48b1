"""Actors in the records that machines write."""

from __future__ import annotations

import msgspec
import pytest

from slimjobs.core.decide.commands import RemoveMember, RunRequest, TransferLeadership, Transferred, Trigger
from slimjobs.core.machine.cluster.messages import ForwardedRequest, validate_message
from slimjobs.core.machine.inputs import CommandRequest, DiscoveryObserved, Token
from slimjobs.core.ports import DefinitionsFound, FoundDefinition
from slimjobs.eventlog.events.actors import Actor, ActorKind
from slimjobs.eventlog.events.cluster import DefinitionDeclared, LeaderTransferRequested, MemberDropped
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.events.runs import RunEnqueued
from slimjobs.eventlog.raft import EntryKind
from tests.core.machine.support.cluster_steps import three_nodes
from tests.core.machine.support.failing_attempts import run_id, wait, work
from tests.simulation.engine.world import World, definition


def attributed(entries, kind):
    """The events of a type, each with the index of its record and its actor."""
    records = [(entry.index, decode_record(entry.payload)) for entry in entries if entry.kind is EntryKind.RECORD]
    return [
        (index, event, record.actor_at(position))
        for index, record in records
        for position, event in enumerate(record.events)
        if type(event) is kind
    ]


def started():
    world = World({"job": definition(1)})
    work(world)
    wait(world, 1)
    return world


def trigger(*numbers):
    return Trigger(tuple(RunRequest(run_id(number), "job") for number in numbers), True)


def test_triggers_in_one_record_keep_their_actors():
    world = started()
    world.call(trigger(0))
    ada, bob = Actor(ActorKind.INTERNAL, user="ada"), Actor(ActorKind.INTERNAL, user="bob")
    commands = [(trigger(1, 2), ada), (trigger(3), bob), (trigger(4), None)]
    world.turn(
        *(CommandRequest(Token(90 + at), command, "test", actor) for at, (command, actor) in enumerate(commands))
    )
    world.pending_requests.update((Token(90 + at), command) for at, (command, _) in enumerate(commands))
    work(world)
    indices, _, actors = zip(*attributed(world.disk.history.values(), RunEnqueued)[1:], strict=True)
    assert actors == (ada, ada, bob, None)
    assert indices[0] == indices[2] != indices[3]


def test_discovered_definitions_name_their_cron_job():
    world = started()
    found = DefinitionsFound((FoundDefinition("first", definition(1)), FoundDefinition("second", definition(1))))
    world.turn(DiscoveryObserved(world.watch_number, found))
    work(world)
    declared = attributed(world.disk.history.values(), DefinitionDeclared)[-2:]
    assert [actor for _, _, actor in declared] == [Actor(ActorKind.CRON_JOB, name=name) for name in ("first", "second")]


def test_forwarded_cluster_commands_record_their_actor():
    world = three_nodes()
    leader = next(name for name, host in world.hosts.items() if host.machine.is_leader)
    successor, other = (name for name in world.hosts if name != leader)
    token = world.call(other, TransferLeadership(successor))
    world.run_until(lambda: world.hosts[successor].machine.is_leader and token in world.clients.responses)
    assert world.clients.responses[token].value == Transferred(successor)
    token = world.call(other, RemoveMember(leader))
    world.run_until(lambda: token in world.clients.responses)
    transfers = attributed(world.consistency.entries, LeaderTransferRequested)
    [(_, _, remover)] = attributed(world.consistency.entries, MemberDropped)
    [(_, event, actor)] = transfers
    assert event == LeaderTransferRequested(leader, successor)
    assert int(remover.request_id) == int(actor.request_id) + 1


@pytest.mark.parametrize("fields", [{"user": "x" * 257}, {"pod": "a\nb"}, {"schedule": b"short"}])
def test_forwarded_actor_must_be_within_bounds(fields):
    actor = Actor(ActorKind.INTERNAL, "10.0.0.1", "r" * 128, user="u" * 256)
    assert not validate_message(ForwardedRequest(1, 2, 3, trigger(1), "internal", actor=actor))
    assert validate_message(
        ForwardedRequest(1, 2, 3, trigger(1), "internal", actor=msgspec.structs.replace(actor, **fields))
    )
