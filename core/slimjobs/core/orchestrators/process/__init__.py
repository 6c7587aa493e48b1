"""The process runner: an orchestrator that runs jobs as child processes and behaves like the Kubernetes API.

It implements the port `Orchestrator`. Like a Kubernetes Job, an object has a unique name, gets its uid here, and is
created suspended, then released, expired and deleted. The runner may not import the supervisor, the log or the HTTP
layer.

Each object is a small file, and a change is on the disk before anyone sees it. A released object has a *driver*: a task
that starts its attempts and waits out the back-off between them. Two kinds of helper processes run the attempts:

    node -> guard -> keeper -> the job's process, and all that it starts

The one *guard* forks keepers. A *keeper* runs one attempt at a time, stores its output, and kills its processes if the
node dies. So objects survive a crash and processes do not. The next start counts the attempt as lost.

In reading order: `states.py` (an object and what can happen to it: pure), `programs.py` (what is executed for a job),
`uids.py` (its identity), `files.py` (objects on the disk), `reserve.py` (space for them on a full one), `inputs.py`
(what stays on the disk only), `store.py` (all objects, changed durably, and watched through `watch.py`), `guard/`
(the small process that starts attempts and lets none outlive the node), `attempts.py` (the node's side of it),
`orphans.py` (kills what is left if even the guard fails), `outputs/` (what attempts wrote), `attempt_files.py` (secrets
and results), `run_drivers.py` (drives an object to its end), `collector.py` (removes it after its TTL), and
`runner.py`, which puts them together.

`delegation.py` prepares the cgroup in which attempts get their limits. `copied_objects.py` keeps a copy of the
directory from repeating attempts.

Drivers reach processes through `executor.py` and `process_executor.py`. The package `containers` has another executor.

The runner is also a `ServiceHost`: `services.py` (a service and what can happen to it: pure),
`port_probe.py` (whether its port is open), `replicas.py` (keeps a process running), `service_manager.py` (all
services).
"""

from slimjobs.core.orchestrators.errors import DamagedObject
from slimjobs.core.orchestrators.process.run_drivers import RunnerSettings
from slimjobs.core.orchestrators.process.runner import ProcessRunner, open_runner

__all__ = ["DamagedObject", "ProcessRunner", "RunnerSettings", "open_runner"]
