"""The variables that make a loader, shell, runtime or common tool load other code, or send its traffic elsewhere.

External callers may not set them. No such list is complete, which is why a definition can have `AllowedOverrides`.
Names are compared without regard to case, as Windows, npm and most readers of proxy variables do.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

UNSAFE: Final[Mapping[str, str]] = {
    "loaders and libc": """
        LD_* DYLD_* GLIBC_TUNABLES GCONV_PATH GETCONF_DIR LOCPATH NLSPATH MALLOC_TRACE MALLOC_CONF TERMINFO*
        HOSTALIASES LOCALDOMAIN RES_OPTIONS RESOLV_*
    """,
    "search paths and configuration directories": """
        PATH PATHEXT HOME USERPROFILE APPDATA XDG_CONFIG_* XDG_DATA_* XDG_CACHE_HOME TMPDIR
    """,
    "shells": """
        BASH* SHELL SHELLOPTS ENV IFS CDPATH FPATH GLOBIGNORE PS0 PS1 PS2 PS3 PS4 PROMPT_COMMAND ZDOTDIR NULLCMD
        READNULLCMD COMSPEC PSMODULEPATH
    """,
    "helper programs": "BROWSER EDITOR VISUAL PAGER MANPAGER LESSOPEN LESSCLOSE *_ASKPASS",
    "Python": """
        PYTHON* _PYTHON* __PYVENV_LAUNCHER__ VIRTUAL_ENV PIP_* UV_* CONDA_* PYTEST_* DJANGO_SETTINGS_MODULE PYSPARK_*
        GUNICORN_CMD_ARGS
    """,
    "JavaScript": """
        NODE_OPTIONS NODE_PATH NODE_REPL_EXTERNAL_MODULE NODE_COMPILE_CACHE NODE_EXTRA_CA_CERTS
        NODE_TLS_REJECT_UNAUTHORIZED NPM_CONFIG_* YARN_* COREPACK_* BUN_* DENO_*
    """,
    "Java": """
        CLASSPATH JAVA_HOME JAVA_OPTS* JAVA_OPTIONS JAVA_TOOL_OPTIONS _JAVA_* JDK_* JVM_OPTS JVM_ARGS
        CATALINA_OPTS MAVEN_* GRADLE_* LOADER_PATH LOADER_MAIN SPRING_CONFIG_*
        SPRING_APPLICATION_JSON JAVA_ARGS *_JAVA_OPTS *_JAVA_OPTIONS *_JVM_OPTS *_HEAP_OPTS ANT_OPTS SBT_OPTS
        HADOOP_OPTS HADOOP_CLIENT_OPTS KAFKA_OPTS SPARK_SUBMIT_OPTS
    """,
    ".NET": "DOTNET_* CORECLR_* COR_PROFILER* COR_ENABLE_PROFILING COMPLUS_* ASPNETCORE_HOSTINGSTARTUP* MONO_*",
    "Perl, Ruby and PHP": """
        PERL5* PERL_* PERLLIB PERLIO* PERLDB_OPTS PERLDOC* RUBY* GEM_HOME GEM_PATH GEM_SPEC_CACHE GEMRC BUNDLE_*
        BUNDLER_* PHPRC PHP_INI_SCAN_DIR COMPOSER*
    """,
    "other languages": """
        LUA_* TCLLIBPATH TCL_LIBRARY R_HOME R_PROFILE* R_ENVIRON* R_LIBS* JULIA_LOAD_PATH JULIA_DEPOT_PATH
        JULIA_PROJECT ERL_* ELIXIR_ERL_OPTIONS AWKPATH AWKLIBPATH
    """,
    "build tools": """
        CC CXX CFLAGS CXXFLAGS CPPFLAGS LDFLAGS MAKEFLAGS GNUMAKEFLAGS MAKEFILES GOFLAGS GOPROXY GOROOT GOPATH GOENV
        GOTOOLCHAIN CARGO_* RUSTC* RUSTFLAGS RUSTUP_*
    """,
    "other tools and libraries": """
        GIT_* TAR_OPTIONS ZIP ZIPOPT RSYNC_RSH RSYNC_CONNECT_PROG CURL_HOME WGETRC PSQLRC OPENSSL_* KRB5_CONFIG
        SASL_PATH GIO_* GTK_MODULES QT_PLUGIN_PATH AWS_CONFIG_FILE
    """,
    "proxies, endpoints and trusted certificates": """
        *_PROXY SSL_CERT_* SSLKEYLOGFILE *_CA_BUNDLE AWS_ENDPOINT_URL* DOCKER_HOST KUBECONFIG KUBERNETES_SERVICE_*
        KUBERNETES_MASTER SLIMJOBS_*
    """,
}
"""Patterns by what they affect. `*` matches any characters."""

HARMLESS: Final = frozenset(
    {
        "BUNDLE_ID",
        "CARGO_ID",
        "COMPOSER_NAME",
        "DOTNET_CLI_TELEMETRY_OPTOUT",
        "DOTNET_ENVIRONMENT",
        "DOTNET_NOLOGO",
        "GIT_AUTHOR_EMAIL",
        "GIT_AUTHOR_NAME",
        "GIT_BRANCH",
        "GIT_COMMIT",
        "GIT_REF",
        "GIT_SHA",
        "GIT_TAG",
        "LANG",
        "LC_ALL",
        "NO_COLOR",
        "PYTHONDONTWRITEBYTECODE",
        "PYTHONFAULTHANDLER",
        "PYTHONHASHSEED",
        "PYTHONIOENCODING",
        "PYTHONUNBUFFERED",
        "PYTHONUTF8",
        "PYTHON_VERSION",
        "TZ",
    }
)
"""Well-known variables that load nothing and hold no secret, even if a pattern above matches them."""

_PATTERNS: Final = [pattern for patterns in UNSAFE.values() for pattern in patterns.split()]
_NAMES: Final = frozenset(pattern for pattern in _PATTERNS if "*" not in pattern)
_PREFIXES: Final = tuple(pattern[:-1] for pattern in _PATTERNS if pattern.endswith("*"))
_SUFFIXES: Final = tuple(pattern[1:] for pattern in _PATTERNS if pattern.startswith("*"))
_SEPARATOR: Final = re.compile(r"[.-]")


def normalized(name: str) -> str:
    """The name in upper case, with `.` and `-` as `_`. Some runtimes read all such spellings as one variable."""
    return _SEPARATOR.sub("_", name).upper()


def is_unsafe(name: str) -> bool:
    """Whether the variable is on the list."""
    name = normalized(name)
    return name not in HARMLESS and (name in _NAMES or name.startswith(_PREFIXES) or name.endswith(_SUFFIXES))
