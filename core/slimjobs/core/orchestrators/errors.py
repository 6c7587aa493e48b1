"""Why a process runner cannot start. Defined here, so that a node on Kubernetes need not import the runner."""


class AddressTaken(Exception):
    """This process cannot use the address. The message is for the operator."""


class DamagedObject(Exception):
    """An object's file, named in the message, cannot be read. The runner starts nothing beside an unknown object."""
