"""A node that cannot find the users of connections names only the checks that its settings need."""

import pytest

from slimjobs.core.configuration.settings.settings import read_settings
from slimjobs.core.node.host import detect_environment
from slimjobs.deploy.server.unknown_users import unknown_user_problems

CALLERS, PEERS, RUNNER = "Local callers need a token", "pose as a peer", "use the runner"
TRUSTED = {"SlimFaas__TrustedNetworks": "127.0.0.0/8"}
CLUSTER = {"SlimData__Name": "a", "SlimData__Peers": "a=127.0.0.1:1,b=127.0.0.1:2", "SlimFaas__Runner": "unix:/r"}
TLS = {f"SlimData__Tls{name}": "/file" for name in ("Certificate", "Key", "Authority")}


@pytest.mark.parametrize(
    ("variables", "in_pod", "expected"),
    [
        ({}, False, [CALLERS]),
        (TRUSTED, False, []),
        (CLUSTER, False, [CALLERS, PEERS]),
        (CLUSTER | TRUSTED, False, [PEERS]),
        (CLUSTER | TRUSTED | TLS, False, []),
        (CLUSTER | TRUSTED | TLS | {"SlimData__AllowPlaintextPeers": "true"}, False, [PEERS]),
        (CLUSTER | TRUSTED | {"SlimData__CheckPeerAddresses": "false"}, False, []),
        (TRUSTED | {"SlimFaas__Runner": "127.0.0.1:3"}, False, [RUNNER]),
        (CLUSTER, True, [PEERS]),
        (CLUSTER | {"SlimData__Peers": "a=a.jobs:1,b=b.jobs:1"}, True, []),
    ],
)
def test_problem_names_what_is_not_checked(variables, in_pod, expected):
    settings = read_settings(variables, {}, detect_environment({})).settings
    problems = unknown_user_problems(settings, in_pod=in_pod)
    assert len(problems) == (1 if expected else 0)
    assert [effect for effect in (CALLERS, PEERS, RUNNER) if effect in "".join(problems)] == expected
