"""The problems that a node lists."""


def problems(node):
    """All of them as one text. It waits for the end of an election."""

    def status():
        response = node.request("GET", "/jobs/status")
        return None if response.is_retryable else response

    return " ".join(node.until(status, f"{node.name} shows its status").body["Problems"])
