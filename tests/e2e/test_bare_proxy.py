"""Debian's nginx with a bare `proxy_pass` in front of a node with default settings. Its workers are another user."""

import os

import pytest

from tests.e2e.support.nginx import NGINX, shell
from tests.support.http_requests import request
from tests.support.nodes import node
from tests.support.ports import free_port

CONFIGURATION = """
pid nginx.pid;
error_log stderr;
events {{}}
http {{
    access_log off;
    server {{
        listen 127.0.0.1:{port};
        location / {{ proxy_pass {url}; proxy_http_version {version}; }}
    }}
}}
"""


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can start the workers as another user")
@pytest.mark.parametrize("version", ["1.0", "1.1"])
def test_visitor_is_external(tmp_path, version):
    jobs = {"open": {"Command": ["true"]}, "closed": {"Command": ["true"], "Visibility": "Private"}}
    with node(tmp_path / "data", jobs) as served:
        port = free_port()
        files = {"nginx.conf": CONFIGURATION.format(port=port, url=served.url, version=version)}
        with shell(f"{NGINX} & read; kill $!; wait", files, port):
            assert request(port, "POST", "/job/closed").status == 403
            assert request(port, "GET", "/cluster/backup").status == 403
            assert request(port, "POST", "/job/open").status == 202
        assert served.get("/job/closed") == []
        assert served.get("/jobs/status")["Problems"] == []
