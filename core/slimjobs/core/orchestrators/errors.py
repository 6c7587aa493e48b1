"""Why a process runner cannot start. Defined here, so that a node on Kubernetes need not import the runner."""


class AddressTaken(Exception):
    """This process cannot use the address. The message is for the operator."""


class DamagedObject(Exception):
    """The file of an object cannot be read, so the runner refuses to start. The message names the file."""


class EngineAddressInvalid(Exception):
    """DOCKER_HOST names no Unix socket. The message is for the operator."""
