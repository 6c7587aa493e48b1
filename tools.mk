# Installs what the targets of the Makefile need, and updates the lock files. The Makefile includes this file, after it
# has set VENV, BIN and OLDEST.
#
# Everything is installed below $(VENV). A target asks for a tool by depending on its stamp file, such as $(VENV)/.tools.

# Only wheels are installed: building an sdist would bring in unpinned build dependencies. The thousand models of the
# Kubernetes client are not compiled: that took half of the time, and they are never loaded. The modules of the
# test tools are compiled when they are first used.
PIP_INSTALL := pip install --quiet --disable-pip-version-check --no-deps
BY_HASH := --require-hashes --only-binary :all: --no-compile
INSTALL := $(BIN)/python -m $(PIP_INSTALL)
LOCKED := $(INSTALL) $(BY_HASH)
COMPILED := $(BIN)/python -m compileall -q -x /kubernetes/ $(VENV)/lib
RESOLVE := $(BIN)/uv pip compile --quiet --universal --python-version 3.15 \
	--fork-strategy fewest --generate-hashes --no-annotate --no-emit-index-url --no-header --upgrade
# The installers are quiet, so each step that installs Python packages says what it does.
SAY := printf '%s ...\n' >&2
BROWSER_TESTS := tests/e2e/dashboard
NPM_FLAGS := --loglevel=error --ignore-scripts --no-audit --no-fund

# Programs from conda-forge.
CONDA := micromamba create --quiet --yes --override-channels --channel conda-forge --prefix
KUBELET := 1.34.3
COREDNS := 1.8.4
GITEA := 1.25.5
NOMAD := 1.11.3
HELM := 4.2.0
ACTIONLINT := 1.7.12
# Unless it is escaped, a space in the clone's path splits each of these targets, and every `make` warns about that.
ABSOLUTE_VENV := $(subst $() ,\ ,$(abspath $(VENV)))
OLDEST_PREFIX := $(ABSOLUTE_VENV)/kubernetes-server-$(OLDEST)
KUBELET_PREFIX := $(ABSOLUTE_VENV)/kubernetes-node-client-$(KUBELET)-coredns-$(COREDNS)
NOMAD_PREFIX := $(ABSOLUTE_VENV)/nomad-$(NOMAD)
HELM_PREFIX := $(ABSOLUTE_VENV)/helm-$(HELM)
ACTIONLINT_PREFIX := $(ABSOLUTE_VENV)/actionlint-$(ACTIONLINT)
DOCS_VENV := $(VENV)/docs
E2E_TOOLS := $(VENV)/.tools $(VENV)/.go $(VENV)/.npm $(VENV)/s3/.installed $(VENV)/docker/.installed $(VENV)/compose/.installed \
	$(VENV)/cron/.installed

.PHONY: lock

# The development lock is constrained by the runtime's, so that tests run with the versions that users install.
# openapi-typescript needs TypeScript 5.
lock: $(VENV)/.tools
	$(RESOLVE) pyproject.toml --extra s3 --group build --output-file requirements.lock
	$(RESOLVE) pyproject.toml --extra s3 --extra async --group build --group dev --constraint requirements.lock --output-file requirements-dev.lock
	$(RESOLVE) --group cluster --output-file requirements-cluster.lock
	$(RESOLVE) --group docs --output-file requirements-docs.lock
	cd $(BROWSER_TESTS) && npm install $(NPM_FLAGS) --package-lock-only --omit-lockfile-registry-resolved --save-exact \
		axe-core@latest eslint@latest @eslint/js@latest typescript@5 openapi-typescript@7 openapi-fetch@latest

# Stamp files: the environment is created again when its lock changes. If only pyproject.toml did, the project alone is
# installed again.
$(VENV)/.locked: requirements.lock
	@python="$(PYTHON)"; \
	for candidate in python3.15 python3 python; do \
		[ -n "$$python" ] && break; \
		! $$candidate -c 'import sys, venv, ensurepip; sys.exit(sys.version_info < (3, 15))' 2>/dev/null || python=$$candidate; \
	done; \
	if ! $${python:-false} -c 'import sys, venv, ensurepip; sys.exit(sys.version_info < (3, 15))' 2>/dev/null; then \
		echo 'slimjobs needs Python 3.15 or newer with its venv module;' \
			"PYTHON=... says where it is" >&2; \
		exit 1; \
	fi; \
	$(SAY) "creating $(VENV) with $$python"; \
	$$python -m venv --clear $(VENV)
	@$(SAY) "downloading and installing the libraries of requirements.lock"
	@$(LOCKED) -r requirements.lock
	@$(SAY) "compiling the libraries"
	@$(COMPILED)
	@touch $@

$(VENV)/.installed: $(VENV)/.locked pyproject.toml
	@$(SAY) "installing slimjobs"
	@$(INSTALL) --no-index --no-build-isolation --editable .
	@touch $@

$(VENV)/.tools: $(VENV)/.installed requirements-dev.lock $(wildcard tests/compatibility/*.lock)
	@$(SAY) "installing the linters and test tools of requirements-dev.lock"
	@$(LOCKED) -r requirements-dev.lock
	@$(LOCKED) --upgrade --target $(VENV)/lib/first-releases -r tests/compatibility/first-releases.lock
	@$(LOCKED) --upgrade --target $(VENV)/lib/earlier-releases -r tests/compatibility/earlier-releases.lock
	@touch $@

$(VENV)/.go: $(VENV)/.installed requirements-cluster.lock
	@$(SAY) "installing the Go compiler of requirements-cluster.lock"
	@$(LOCKED) -r requirements-cluster.lock
	@touch $@

# The site's generator has an environment of its own, so that it changes no version that the tests use.
$(DOCS_VENV)/.installed: $(VENV)/.locked requirements-docs.lock
	@$(SAY) "installing the site generator of requirements-docs.lock"
	@$(BIN)/python -m venv --clear $(@D)
	@$(@D)/bin/python -m $(PIP_INSTALL) $(BY_HASH) -r requirements-docs.lock
	@touch $@

$(OLDEST_PREFIX)/.installed: $(VENV)/.locked
	@$(CONDA) $(@D) kubernetes-server==$(OLDEST)
	@touch $@

$(KUBELET_PREFIX)/.installed: $(VENV)/.locked
	@$(CONDA) $(@D) kubernetes-node==$(KUBELET) kubernetes-client==$(KUBELET) coredns==$(COREDNS)
	@touch $@

$(NOMAD_PREFIX)/.installed: $(VENV)/.locked
	@$(CONDA) $(@D) nomad==$(NOMAD)
	@touch $@

$(VENV)/hook-senders/.installed: $(VENV)/.locked
	@rm -rf $(@D)
	@$(CONDA) $(abspath $(@D)) --no-deps gitea==$(GITEA)
	@cd $(@D) && apt-get -qq -o APT::Sandbox::User=root download prometheus-alertmanager && dpkg-deb --extract *.deb . && rm *.deb
	@touch $@

$(HELM_PREFIX)/.installed: $(VENV)/.locked
	@$(CONDA) $(@D) kubernetes-helm==$(HELM)
	@touch $@

$(ACTIONLINT_PREFIX)/.installed: $(VENV)/.locked
	@$(CONDA) $(@D) actionlint==$(ACTIONLINT)
	@touch $@

# SeaweedFS, an S3 server for the tests of archives.
$(VENV)/s3/.installed: $(VENV)/.locked
	@$(CONDA) $(abspath $(@D)) seaweedfs==4.18
	@touch $@

# Debian's Docker engine is only unpacked: an installation would start it, and could replace the machine's own.
$(VENV)/docker/.installed: $(VENV)/.locked
	@mkdir -p $(@D)
	@cd $(@D) && apt-get -qq -o APT::Sandbox::User=root download docker.io containerd tini && \
		for package in *.deb; do dpkg-deb --extract "$$package" . && rm "$$package" || exit 1; done
	@touch $@

# So is its cron, with which `slimjobs import crontab` is compared.
$(VENV)/cron/.installed: $(VENV)/.locked
	@mkdir -p $(@D)
	@cd $(@D) && apt-get -qq -o APT::Sandbox::User=root download cron && dpkg-deb --extract cron_*.deb . && rm cron_*.deb
	@touch $@

$(VENV)/compose/.installed: $(VENV)/.locked
	@$(CONDA) $(abspath $(@D)) docker-compose==5.5.1
	@touch $@

# For the recipe for signing in. This nginx has other defaults than Debian's. oauth2-proxy is compiled, because
# conda-forge has only 7.15.1, which is older than the recipe allows.
$(VENV)/proxies/.installed: $(VENV)/.locked $(VENV)/.go
	@$(CONDA) $(abspath $(@D)) nginx==1.31.1
	@CGO_ENABLED=0 GOTOOLCHAIN=local GOBIN=$(abspath $(@D))/bin $(BIN)/go install -trimpath -gcflags='all=-dwarf=false -c=1' \
		github.com/oauth2-proxy/oauth2-proxy/v7@v7.15.6
	@touch $@

# The tools of the JavaScript and TypeScript tests. They go beside the Python packages, to keep the sources clean.
$(VENV)/.npm: $(VENV)/.locked $(BROWSER_TESTS)/package-lock.json
	@mkdir -p $(VENV)/npm
	@cp $(BROWSER_TESTS)/package.json $(BROWSER_TESTS)/package-lock.json $(VENV)/npm
	@cd $(VENV)/npm && npm ci $(NPM_FLAGS) --include=dev
	@touch $@
