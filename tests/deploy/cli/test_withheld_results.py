"""`slimjobs result` tells an external caller that the operator's results are withheld, not that there are none."""

import secrets

import pytest

from slimjobs.client import Client
from tests.deploy.cli.support.commands import in_process
from tests.support.nodes import node

pytestmark = pytest.mark.slow

TOKEN = secrets.token_hex(32)
WRITES_42 = ["sh", "-c", 'echo $((6 * 7)) > "$SLIMFAAS_RESULT_FILE"']
DEFINITIONS = {
    "answer": {"Command": WRITES_42, "KeepResult": True, "Visibility": "Public"},
    "all": {"GroupOf": ["answer"], "Visibility": "Public"},
}


@pytest.mark.parametrize(("job", "error"), [("answer", "only the results of runs"), ("all", "may not see them")])
def test_result_of_the_operators_run_is_an_error_without_a_token(tmp_path, monkeypatch, capfd, job, error):
    monkeypatch.delenv("SLIMJOBS_TOKEN", raising=False)
    monkeypatch.chdir(tmp_path)
    (tmp_path / "tokens").write_text(f"admin:{TOKEN}\n")
    settings = {"SlimFaas__AccessTokenFile": str(tmp_path / "tokens"), "SlimFaas__TrustedNetworks": "none"}
    with node(tmp_path / "data", DEFINITIONS, **settings) as running:
        url = running.ready().url
        command = in_process(url, monkeypatch, capfd)
        operator = Client(url, token=TOKEN)
        of_operator = operator.wait(operator.trigger(job))
        stranger = Client(url)
        of_stranger = stranger.wait(stranger.trigger(job))
        assert error in command(f"result {of_operator.id}", code=1).err
        assert "42" in command(f"result {of_stranger.id}").out
