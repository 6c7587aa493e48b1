"""An `AlertScene` whose runs wait until the test lets them start. Their reasons pass through the Kubernetes adapter."""

from msgspec.structs import replace

from slimjobs.core.orchestrators.kubernetes.status import obstacles
from tests.core.machine.support.alert_scene import AlertScene
from tests.core.orchestrators.kubernetes.support.objects import container, pod, waiting

NO_SECRET = pod("Pending", container(waiting("CreateContainerConfigError", 'secret "db" not found'))).status
PULLING = pod("Pending", container(waiting("ContainerCreating"))).status


def refused(message):
    return obstacles.refused_pod(f'Error creating: pods "dump-x" is forbidden: {message}', 0, None).status


class PodScene(AlertScene):
    def __init__(self, *arguments, **keywords):
        super().__init__(*arguments, **{"wakes_when_idle": True, **keywords})
        self.starts_programs = False

    def show(self, run, status):
        """From now on, the run's pod has this status. As in Kubernetes, a waiting container has only the pod's time."""
        obstacle = status.obstacle
        if obstacle is not None and obstacle.confirmed_at_ms is None:
            obstacle = replace(obstacle, since_ms=self.state.active[run].admitted_at)
        (job,) = (each for each in self.world.orchestrator.objects.values() if each.run == run)
        self._publish(replace(job, reason=status.reason, detail=status.detail, obstacle=obstacle))
        self._flush()
        return run

    def start(self, run):
        self.show(run, PULLING)
        (name,) = (name for name, each in self.world.orchestrator.objects.items() if each.run == run)
        self.world.orchestrator.move(name)
        self._flush()
        return run
