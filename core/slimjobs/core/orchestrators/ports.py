"""The released path of `slimjobs.core.ports`: `Orchestrator`, and the types that an implementation needs."""

from slimjobs.core.ports.orchestrator import *  # noqa: F403
