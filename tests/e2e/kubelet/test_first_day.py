"""A release with the chart's defaults, used as its notes and the manual say."""

import re
from contextlib import ExitStack

import pytest
from playwright.sync_api import expect

from slimjobs.client import Client
from tests.e2e.dashboard.support.browser import chromium, confirm, press, visit
from tests.e2e.kubelet.support.installation import SECONDS, eventually, new_installation
from tests.e2e.kubelet.support.terminal import Terminal
from tests.e2e.support.chart import notes

CONFIGURATION = {"Configurations": {"greet": {"Image": "busybox:1", "Command": ["echo", "hello"]}}}


@pytest.fixture(scope="module")
def nodes(kubeconfig):
    with new_installation(kubeconfig) as installation:
        installation.install_chart(configuration=CONFIGURATION)
        yield installation


@pytest.fixture
def terminal(kubeconfig, tmp_path):
    return Terminal(kubeconfig, tmp_path)


def test_first_run_by_the_notes(nodes, terminal):
    text = notes("slimfaas", nodes.namespace, configuration=CONFIGURATION)
    wait, run_in_pod, forward, *sign_in_and_run, print_token = re.findall(r"(?m)^  (\S.*)", text)
    terminal.run(wait)
    assert " succeeded" in terminal.run(run_in_pod)
    with terminal.forwarding(forward), chromium() as browser:
        [url] = re.findall(r"open (\S+),", text)
        assert Client(url, token="").request("GET", "/whoami").body["TokenKinds"] == ["Local"]
        *output, token = terminal.run("\n".join([*sign_in_and_run, "slimjobs status", print_token])).splitlines()
        assert " succeeded" in "".join(output)
        assert "nothing needs attention" in output

        page = browser.new_page()
        page.set_default_timeout(1000 * SECONDS)
        visit(page, url)
        press(page.get_by_role("main"), "Sign in")
        page.get_by_label("Token").fill(token)
        confirm(page, "Sign in")
        expect(page.get_by_role("main")).to_contain_text("greet", timeout=1000 * SECONDS)


def test_five_commands_at_once_leave_the_node_running(nodes, terminal, record_property):
    nodes.until_ready(3)
    first, second = (f"kubectl -n {nodes.namespace} exec slimfaas-{ordinal} --" for ordinal in (0, 1))
    terminal.run(f"{second} slimjobs queue pause greet")
    with ExitStack() as stack:
        commands = [stack.enter_context(terminal.started(f"exec {first} slimjobs run --wait greet")) for _ in range(5)]

        def all_wait():
            assert [command.stdout.read() for command in commands if command.poll() is not None] == []
            return terminal.run(f"{second} slimjobs list greet").count("Queued") == len(commands)

        eventually(all_wait, "all commands wait for their runs")
        usage = terminal.run(f"{first} cat /sys/fs/cgroup/memory/memory.stat")
        record_property("MiB with the commands", int(re.findall(r"total_rss (\d+)", usage)[0]) >> 20)
        terminal.run(f"{second} slimjobs queue resume greet")
        for command in commands:
            output, _ = command.communicate(timeout=SECONDS)
            assert command.returncode == 0, output
    nodes.until_ready(3)  # and no container was restarted
    [budget] = re.findall(r'slimfaas_jobs_limit{limit="memory_bytes"} (\S+)', nodes.metrics())
    assert float(budget) == (76 - 7) << 20
