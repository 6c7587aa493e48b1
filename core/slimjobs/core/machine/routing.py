"""Routes each input of the machine to the component that handles it.

A table lookup is three times as fast as `isinstance` or `match` on msgspec's structs, which have a metaclass.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, get_args

from slimjobs.core.decide.recovery import predecessor_ids
from slimjobs.core.machine import inputs
from slimjobs.core.machine.cluster import messages
from slimjobs.core.machine.components import Components
from slimjobs.core.machine.inputs import Now
from slimjobs.core.machine.raft_driver import RaftDriver
from slimjobs.core.supervisor.output_reads import OutputRead
from slimjobs.eventlog.raft import Role
from slimjobs.eventlog.raft.messages import Message
from slimjobs.eventlog.storage import requests as disk
from slimjobs.eventlog.transport.hello import PeerConnected, PeerDisconnected


class InputRouter:
    """`handlers` has a function for each type of `Input`."""

    def __init__(self, parts: Components, driver: RaftDriver) -> None:
        self.handlers: dict[type, Callable[[Any, Now], object]] = {}
        self._parts = parts
        self._driver = driver
        on, on_peer, raft, snapshots = self._on, self._on_peer, parts.raft, parts.snapshot_transfer

        on(inputs.Started, lambda _, __: driver.check_level())
        on(inputs.Tick, lambda _, __: None)  # causes a full pass, like any input that is not routine
        on(inputs.CommandRequest, parts.dispatcher.submit)
        on(inputs.QueryRequest, parts.dispatcher.submit)
        on(inputs.Abandoned, self._abandoned)
        on(inputs.HandOver, lambda _, __: parts.transfer.on_stopping())
        on(inputs.MemoryMeasured, lambda measured, _: parts.memory.on_measured(measured))
        on(inputs.ProblemsReported, parts.problems.on_report)
        on(inputs.HistoryReport, self._history_report)

        # What needs attention
        on(inputs.AttentionReported, parts.attention.on_report)
        on(inputs.ConfigurationAccepted, parts.attention.on_configuration)
        on(inputs.DeliveryRefused, parts.attention.hooks.on_refused)
        on(inputs.RunnerIdentified, parts.reports.on_runner)

        # Peers
        self.handlers |= dict.fromkeys(get_args(Message), lambda message, _: raft.step(message))
        on(inputs.PeersExpected, lambda expected, now: parts.members.expect(expected.peers, now.monotonic_ns))
        on(PeerConnected, self._peer_connected)
        on(PeerDisconnected, self._peer_disconnected)
        on_peer(messages.ForwardedRequest, self._forwarded)
        on_peer(messages.UndecodedRequest, self._forwarded)
        on_peer(messages.ForwardedResponse, lambda response, _: parts.forwarder.on_response(response))
        on_peer(messages.NotLeader, parts.forwarder.on_not_leader)
        on_peer(messages.RequestCancelled, lambda each, _: parts.dispatcher.abandon_forwarded(each.sender, each.token))
        on_peer(messages.ChunkRequest, lambda request, _: snapshots.on_chunk_request(request))
        on_peer(messages.SnapshotChunk, lambda chunk, _: snapshots.on_chunk(chunk))
        on_peer(messages.MemberReport, self._member_report)
        # The history store is outside the machine, so its messages are passed on.
        on_peer(messages.BackfillRequest, lambda request, _: parts.outbox.outputs.append(request))
        on_peer(messages.BackfillResponse, lambda response, _: parts.outbox.outputs.append(response))

        # The orchestrator
        on(inputs.JobObserved, self._job_observed)
        on(inputs.DiscoveryObserved, self._discovery_observed)
        on(inputs.EffectEnded, self._effect_ended)
        on(inputs.ScalingEnded, lambda ended, now: parts.leader.services.on_scaled(ended.number, ended.outcome, now))
        on(OutputRead, lambda result, now: parts.supervisor.output_reads.ended(result, now.monotonic_ns))

        # Webhooks
        on(inputs.DeliveryEnded, parts.leader.notifier.on_ended)
        on(inputs.TokensLoaded, parts.problems.on_tokens_loaded)
        on(inputs.WebhooksLoaded, parts.problems.on_webhooks_loaded)

        # The disk
        on(disk.Persisted, self._persisted)
        on(disk.FreeSpace, self._free_space)
        on(disk.VolumeUsage, lambda usage, _: parts.disk.on_volume_usage(usage))
        on(disk.LogStart, lambda start, _: parts.retention.on_log_start(start))
        on(disk.Loaded, lambda loaded, _: raft.loaded(loaded.entries))
        on(disk.StateLoaded, driver.on_state_loaded)
        on(disk.ChunkLoaded, lambda chunk, _: snapshots.on_chunk_loaded(chunk))
        on(disk.ChunkSaved, lambda saved, _: snapshots.on_chunk_saved(saved))
        on(disk.SnapshotPublished, self._snapshot_published)
        on(disk.SnapshotRefused, self._snapshot_refused)
        on(disk.SnapshotInstalled, self._snapshot_installed)

    def _on[T](self, kind: type[T], handler: Callable[[T, Now], object]) -> None:
        self.handlers[kind] = handler

    def _on_peer[M: messages.PeerMessage](self, kind: type[M], handler: Callable[[M, Now], object]) -> None:
        """Like `_on`, but drop messages for another node id, such as the one that this node had before a wipe."""
        node = self._parts.raft.id
        self._on(kind, lambda message, now: message.to == node and handler(message, now))

    def _abandoned(self, abandoned: inputs.Abandoned, _: Now) -> None:
        self._parts.dispatcher.abandon(abandoned.token)
        self._parts.forwarder.abandon(abandoned.token)

    def _history_report(self, report: inputs.HistoryReport, _: Now) -> None:
        parts = self._parts
        parts.problems.of_history, parts.reports.history = report.problems, report.condition
        parts.compaction.can_history_shrink = report.has_rows_to_drop

    def _peer_connected(self, peer: PeerConnected, _: Now) -> None:
        self._parts.members.on_connected(peer.hello)
        self._parts.gate.on_connected(peer.hello.node)
        self._parts.raft.reconnected(peer.hello.node)

    def _peer_disconnected(self, peer: PeerDisconnected, _: Now) -> None:
        self._parts.members.on_disconnected(peer)
        if peer.refused and peer.node == self._parts.raft.leader:
            self._parts.raft.leader_gone()

    # A request for an earlier term may have been forwarded to another leader since, and refused there.
    def _forwarded(self, message: messages.ForwardedRequest, now: Now) -> None:
        raft = self._parts.raft
        if raft.role is Role.LEADER and message.term in (raft.term, 0):
            self._parts.dispatcher.submit_forwarded(message, now)
        else:
            self._parts.outbox.messages.append(messages.NotLeader(raft.id, message.sender, message.token))

    def _member_report(self, report: messages.MemberReport, now: Now) -> None:
        self._parts.reports.on_report(report, now)
        self._parts.gate.on_report(report)

    def _job_observed(self, observed: inputs.JobObserved, _: Now) -> None:
        if observed.watch == self._parts.leader.watch:
            state = self._parts.journal.state
            predecessors = predecessor_ids(state) if self._parts.settings.shared_runner else ()
            self._parts.supervisor.observe(state.cluster, observed.observation, predecessors)

    def _discovery_observed(self, observed: inputs.DiscoveryObserved, _: Now) -> None:
        if observed.watch == (leader := self._parts.leader).watch:
            leader.services.observe(observed.event)
            leader.discovery.observe(observed.event)

    def _effect_ended(self, ended: inputs.EffectEnded, now: Now) -> None:
        self._parts.supervisor.ended(ended.effect, ended.outcome, now.monotonic_ns, now.wall_ms)

    def _persisted(self, persisted: disk.Persisted, _: Now) -> None:
        self._parts.disk.on_persisted(persisted)
        self._parts.raft.persisted(persisted.ticket)

    def _free_space(self, space: disk.FreeSpace, _: Now) -> None:
        self._parts.disk.writable_bytes = space.writable_bytes

    def _snapshot_published(self, published: disk.SnapshotPublished, _: Now) -> None:
        self._parts.checkpoints.on_snapshot_done(published.index)
        self._parts.raft.compacted(published.index, published.first_index)

    # Both may apply: a node that has begun a download may get the log after all, and write that snapshot itself.
    def _snapshot_refused(self, refused: disk.SnapshotRefused, now: Now) -> None:
        if self._parts.snapshot_transfer.is_downloading(refused.index):
            self._parts.compaction.on_download_failed(self._parts.snapshot_transfer.download_bytes, now)
            self._parts.snapshot_transfer.on_finished()
        self._parts.checkpoints.on_snapshot_done(refused.index)

    def _snapshot_installed(self, installed: disk.SnapshotInstalled, _: Now) -> None:
        self._parts.snapshot_transfer.on_finished()
        header = installed.header
        if self._parts.raft.restored(header.index, header.term, header.membership):
            self._driver.reload_state()
