"""The address of the API server and the credentials for it: from a pod's service account, or a kubeconfig.

KUBECONFIG is set       the file that it names, read by the official client: tokens, certificates, exec plugins
else, in a pod          the files of its service account, which the kubelet renews
"""

from __future__ import annotations

import ssl
from base64 import b64encode
from collections.abc import Mapping
from pathlib import Path
from typing import Protocol
from urllib.parse import unquote_to_bytes, urlsplit

import msgspec
lazy from kubernetes.client.configuration import Configuration
lazy from kubernetes.client.rest import should_bypass_proxies
lazy from kubernetes.config.kube_config import KubeConfigMerger

from slimjobs.core.addresses import is_internal_host
from slimjobs.core.orchestrators.kubernetes.api_server.lean_client import kubeconfig_loader, lean_client
lazy from slimjobs.core.orchestrators.kubernetes.api_server.connection import Target


class AccessUnusable(Exception):
    """The API server cannot be accessed. The message says what is missing, and where it is expected."""


class Access(Protocol):
    """A source of address and credentials."""

    def load(self) -> Configuration:
        """Load address and credentials as they are now. Blocks. Raises `AccessUnusable`."""


class PodAccess(msgspec.Struct, frozen=True):
    """A pod's service account: `token` and `ca.crt` are files in a directory, the address is in two variables.

    (Kubernetes, "Accessing the Kubernetes API from a Pod".)
    """

    directory: Path
    environment: Mapping[str, str]

    def load(self) -> Configuration:
        """See the protocol."""
        client = lean_client()
        configuration = client.configuration()
        token, authority = str(self.directory / "token"), str(self.directory / "ca.crt")
        try:
            client.account(token, authority, environ=self.environment).load_and_set(configuration)
        except client.failures as error:
            raise AccessUnusable(
                f"the service account in {self.directory} cannot be used: {describe_error(error)}"
            ) from error
        # A proxy that is set for webhooks cannot reach the cluster's own address.
        if is_internal_host(self.environment["KUBERNETES_SERVICE_HOST"]):
            configuration.proxy = None
        return configuration


class KubeconfigAccess(msgspec.Struct, frozen=True):
    """A kubeconfig, in its current context."""

    path: str

    def load(self) -> Configuration:
        """See the protocol."""
        client = lean_client()
        configuration = client.configuration()
        failures, load = kubeconfig_loader()
        try:
            load(self.path, client_configuration=configuration, persist_config=False)
            # The loader only logs the failure of a plugin. Anonymous requests would be refused for ever, with 403.
            if not (configuration.api_key or configuration.cert_file) and (plugin := _exec_plugin(self.path)):
                raise ValueError(f"its plugin {plugin} gave no credentials; the log has its error")
        except (*client.failures, *failures) as error:
            raise AccessUnusable(f"the kubeconfig {self.path} cannot be used: {describe_error(error)}") from error
        return configuration


def _exec_plugin(kubeconfig: str) -> str:
    """The command from which the user of the current context gets credentials; empty if there is none."""
    merged = KubeConfigMerger(kubeconfig).config
    context = merged["contexts"].get_with_name(merged["current-context"])["context"]
    user = merged["users"].get_with_name(context.safe_get("user"), safe=True) if merged.safe_get("users") else None
    plugin = user["user"].safe_get("exec") if user is not None else None
    return str(plugin["command"]) if plugin else ""


def find_access(environment: Mapping[str, str], service_account: Path) -> Access:
    """Choose KUBECONFIG if it is set, else the pod's service account. Errors appear only in `Access.load`."""
    if kubeconfig := environment.get("KUBECONFIG"):
        return KubeconfigAccess(kubeconfig)
    return PodAccess(service_account, environment)


def authorization_header(configuration: Configuration) -> str:
    """The value of the Authorization header, renewed if necessary. Empty with a client certificate. Blocks.

    Raises `AccessUnusable` for an invalid token, because an HTTP error would reveal it.
    """
    client = lean_client()
    try:
        bearer = (configuration.get_api_key_with_prefix("BearerToken", alias="authorization") or "").strip()
    except client.failures as error:
        raise AccessUnusable(f"the token cannot be read: {describe_error(error)}") from error
    if not (bearer.isascii() and (bearer.isprintable() or not bearer)):
        raise AccessUnusable("the file of the token does not hold one line of text")
    return bearer


def connection_target(configuration: Configuration) -> Target:
    """The address, TLS context and proxy for connections. Blocks to read certificates. Raises `AccessUnusable`."""
    try:
        address = urlsplit(configuration.host)
        host, tls = address.hostname or "", _tls(configuration) if address.scheme == "https" else None
        port = address.port or (80 if tls is None else 443)
    except lean_client().failures as error:
        raise AccessUnusable(f"the API server cannot be connected to: {describe_error(error)}") from error
    target = Target(host, port, address.path.rstrip("/"), tls, configuration.tls_server_name or host)
    return _with_proxy(target, configuration)


def _tls(configuration: Configuration) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=configuration.ssl_ca_cert, cadata=configuration.ca_cert_data)
    # Python 3.13 sets this flag. It refuses the certificates of older clusters, which have no Authority Key Identifier.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if configuration.cert_file:
        context.load_cert_chain(configuration.cert_file, configuration.key_file)
    if not configuration.verify_ssl:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


# The proxy's URL may contain a password, and errors end up in the log of events. So none of them quotes it.
def _with_proxy(target: Target, configuration: Configuration) -> Target:
    """The target with its proxy, if it has one by the official client's rules."""
    if not configuration.proxy:
        return target
    if should_bypass_proxies(configuration.host, configuration.no_proxy or ""):
        return target
    unsupported = AccessUnusable("the URL of the proxy is not supported; use http://[USER:PASSWORD@]HOST:PORT")
    try:
        proxy = urlsplit(configuration.proxy)
        port = proxy.port or 80
    except ValueError:
        raise unsupported from None
    if proxy.scheme != "http" or not proxy.hostname:
        raise unsupported
    if proxy.username is None:
        return target._replace(proxy=(proxy.hostname, port))
    basic = b64encode(unquote_to_bytes(f"{proxy.username}:{proxy.password or ''}")).decode()
    return target._replace(proxy=(proxy.hostname, port), proxy_headers=(("Proxy-Authorization", f"Basic {basic}"),))


def describe_error(error: BaseException) -> str:
    """An error as one line."""
    return " ".join(str(error).split()) or type(error).__name__
