"""An `AlertScene` whose runs wait until the test lets them start. Their reasons pass through the Kubernetes adapter."""

from datetime import UTC, datetime

from msgspec.structs import replace

from slimjobs.core.orchestrators.kubernetes.objects import EventMeta, InvolvedObject, WarningEvent
from slimjobs.core.orchestrators.kubernetes.status.wait_events import WaitEvents
from tests.core.machine.support.alert_scene import AlertScene
from tests.core.orchestrators.kubernetes.support.objects import condition, container, pod, waiting


def not_set_up(message, reason="CreateContainerConfigError"):
    return pod("Pending", container(waiting(reason, message))).status


def unschedulable(message):
    return pod(conditions=[condition("PodScheduled", "Unschedulable", message, "False")]).status


def refused(message):
    waits = WaitEvents()
    waits.on_refusal(f'Error creating: pods "dump-x" is forbidden: {message}', 0)
    return waits.status


NO_SECRET = not_set_up('secret "db" not found')
PULLING = not_set_up("", "ContainerCreating")
NO_IMAGE = not_set_up("Back-off pulling image", "ImagePullBackOff")
NO_MACHINE = unschedulable("0/3 nodes are available")
NO_ROOM = refused("exceeded quota: team, requested: pods=1, used: pods=9, limited: pods=9")


class PodScene(AlertScene):
    def __init__(self, *arguments, **keywords):
        super().__init__(*arguments, **{"wakes_when_idle": True, **keywords})
        self.starts_programs = False
        self._waits = WaitEvents()
        self._events = {}

    def show(self, run, status):
        """From now on, the run's pod has this status. As in Kubernetes, a waiting container has only the pod's time."""
        obstacle = status.obstacle
        if obstacle is not None and obstacle.confirmed_at_ms is None:
            obstacle = replace(obstacle, since_ms=self.state.active[run].admitted_at)
        (job,) = (each for each in self.world.orchestrator.objects.values() if each.run == run)
        self._publish(replace(job, phase=status.phase, reason=status.reason, detail=status.detail, obstacle=obstacle))
        self._flush()
        return run

    def warn(self, run, reason, message=""):
        """Send or repeat an event about the run's pod."""
        now_ms = self.world.now.wall_ms
        first = datetime.fromtimestamp(now_ms / 1000, UTC)
        new = WarningEvent(InvolvedObject(), reason, None, first, 0, EventMeta(message), message=message)
        event = self._events.get(message, new)
        self._events[message] = replace(event, count=event.count + 1)
        self._waits.on_setup_event(self._events[message], now_ms)
        self._waits.expire(now_ms)
        return self.show(run, self._waits.status or PULLING)

    def start(self, run):
        self.show(run, PULLING)
        (name,) = (name for name, each in self.world.orchestrator.objects.items() if each.run == run)
        self.world.orchestrator.move(name)
        self._flush()
        return run
