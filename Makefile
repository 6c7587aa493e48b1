# Needs only Python 3.15+, pip, make and a C library. Everything else is installed from the lock files, by hash.
# `make e2e` also needs Debian or a derivative, root, podman, runc, chromium, npm, datefudge and promtool (package prometheus),
# and for container jobs busybox-static, docker-registry, containernetworking-plugins, iptables, procps and uidmap.
# It and `make e2e-oldest` need micromamba. `make e2e-kubelet` needs that too, root, and the
# packages that it names. `make e2e-host` needs Debian, root, micromamba, user-mode-linux, mmdebstrap and e2fsprogs.
# `make dist` needs git and micromamba, and `make lint-workflow` micromamba. `make test-docs` needs chromium.
# `make bench` needs wrk and the git history; its section `nomad` also needs micromamba, root and iproute2,
# `containers` what `make e2e` needs, and `processes-guest` what `make e2e-host` needs.
#
# Everyday targets:
#   make demo             run three nodes and kill the leader
#   make test             run the linters and the fast tests   (ARGS="-n 0 --pdb tests/http" for a debugger)
#   make lint             check style, formatting, types and imports
#   make format           format the code
#   make docs             build the manual as a site, with search: open build/docs/index.html
#
# Other targets:
#   make bench            measure the figures of docs/performance.md and docs/development/benchmarks.md   (ARGS="SECTION ...")
#   make test-slow        run the tests that are marked `slow`
#   make test-newest      test the wheel with the newest dependencies that it allows
#   make test-future      run the tests that are marked `dated`, 20 years from now   (needs datefudge)
#   make test-release     run the tests that are marked `release_check`
#   make release-check    run what CI leaves out: test-release, sim, mutants, linearizability, memory-search, e2e-oldest, e2e-kubelet, e2e-host, and test-newest with the recipes
#   make soak             run the fast and the slow tests, with many more seeds for the random tests
#   make sim              run the fault simulator   (SEEDS=100 FIRST=0)
#   make linearizability  check 100,000 operations of real nodes under faults with Porcupine   (ARGS="--help")
#   make memory-search    search for requests that kill a node in its pod, for 30 minutes   (ARGS="--help")
#   make mutants          check that the tests detect deliberate faults   (ARGS="NAME ...", "--check" for stale ones)
#   make e2e              test the image, and against a real Kubernetes control plane (compiled once, which takes minutes)
#   make e2e KUBECONFIG=FILE   test against your own cluster, in temporary namespaces
#   make e2e-oldest       run the tests for any cluster against the oldest supported Kubernetes
#   make e2e-kubelet      run them, the chart and the image with three real kubelets that fail, in namespaces of their own
#   make e2e-host         test the systemd units, limits, reboots and power cuts in a Debian guest (built once, which takes minutes)
#   make test-docs        build the manual, and test it in a browser
#   make screenshots      take the images of docs/reference/dashboard.md   (ARGS="--all DIRECTORY" for every view, width and theme)
#   make image            build the container image   (ENGINE=podman or buildah, ARGS="--platform ...")
#   make dist             build the wheels, the sdist and the chart into dist/, and run a job from each Python package
#   make lint-workflow    check the GitHub workflow with actionlint
#   make lock             update the lock files
#   make clean            remove the virtual environment, builds and caches, but not ./data
#
# TESTS="FILE ..." limits test-slow, test-docs, dist and e2e to these tests. `.ci/run` does that for the gate and the areas.
# PYTHON=... selects the interpreter, VENV=... the virtual environment: make test PYTHON=/opt/bin/python3.15 VENV=.venv-other

.SHELLFLAGS := -eu -c
.DELETE_ON_ERROR:
MAKEFLAGS += --no-builtin-rules
.DEFAULT_GOAL := help
# Tests start hundreds of processes. Without cached bytecode each takes half a second longer, and more memory.
unexport PYTHONDONTWRITEBYTECODE

VENV ?= .venv
BIN := $(VENV)/bin
# The oldest Kubernetes that the chart's kubeVersion allows.
OLDEST := 1.30.3

# The rules that install the environment and the tools, and `make lock`.
include tools.mk

# The numbers of workers suit two processors: the fast tests mostly compute, and the others often wait.
# tests/scheduling.py sets the order of the files.
PYTEST := $(BIN)/python -m pytest --dist loadfile --no-loadscope-reorder
# Naming the files that use a marker saves collecting all others. The second argument goes to grep.
files_marked = $$(grep -rlF --include='test_*.py' $(2) mark.$(1) tests | sort)
NEWEST_PAGES := not recipes
NEWEST_VENV := $(abspath $(VENV))/newest

TESTS :=
ENGINE ?= docker
SEEDS ?= 100
FIRST ?= 0

.PHONY: help demo lint test test-slow test-future test-newest soak sim mutants e2e e2e-oldest e2e-kubelet screenshots image \
	e2e-host release-check test-release linearizability memory-search docs test-docs dist lint-workflow format bench clean

help:
	@sed -n '/^# Everyday targets:/,/^$$/s/^# \{0,1\}//p' Makefile

demo: $(VENV)/.installed
	$(BIN)/slimjobs demo $(ARGS)

lint: $(VENV)/.tools
	$(BIN)/ruff check
	$(BIN)/ruff format --check
	$(BIN)/mypy
	$(BIN)/lint-imports

test: lint
	$(PYTEST) --numprocesses 2 -m "not slow" $(ARGS)

test-slow: $(VENV)/.tools
	$(PYTEST) --numprocesses 3 -m "slow and not release_check" $(TESTS) $(ARGS)

# The half year also changes the season. faketime 0.9.10 would break `time.sleep` or the timeouts of locks.
test-future: $(VENV)/.tools
	datefudge "20 years 6 months" $(PYTEST) --numprocesses 3 -m dated $(call files_marked,dated,--exclude-dir=e2e) $(ARGS)

# Users install without the lock files, so this does too; only the test tools have their locked versions. Without the
# source folders on pytest's path, the tests import the installed wheel.
test-newest: $(VENV)/.tools
	$(BIN)/uv venv --quiet --clear --python $(BIN)/python $(NEWEST_VENV)
	$(BIN)/python -m hatchling build --target wheel --directory $(NEWEST_VENV)
	$(BIN)/uv pip install --quiet --refresh --python $(NEWEST_VENV) $(NEWEST_VENV)/*.whl \
		$$(grep -oE '^(pytest[a-z-]*|aiosmtpd|anyio|apprise|hypothesis|jsonschema-rs|standardwebhooks|tqdm)==[^ ]+' requirements-dev.lock)
	$(NEWEST_VENV)/bin/python -m pytest --numprocesses 2 --dist loadfile --override-ini pythonpath=. \
		-m "not slow" tests/http tests/deploy/test_lean_imports.py $(ARGS)
	$(NEWEST_VENV)/bin/python -m pytest --numprocesses 2 --override-ini pythonpath=. tests/deploy/test_manual.py -k "$(NEWEST_PAGES)"

release-check: NEWEST_PAGES :=
release-check: test-release test-newest sim mutants linearizability memory-search e2e-oldest e2e-kubelet e2e-host

test-release: $(E2E_TOOLS) $(VENV)/hook-senders/.installed $(VENV)/proxies/.installed
	$(PYTEST) --numprocesses 2 -m release_check $(call files_marked,release_check) $(ARGS)

soak: export SLIMJOBS_SOAK := 1
soak: test test-slow
	$(BIN)/python -m pytest tests/e2e/openapi

sim: $(VENV)/.tools
	$(BIN)/python -m tests.simulation.run --seeds $(SEEDS) --first $(FIRST) $(ARGS)
	$(BIN)/python -m tests.simulation.programs.run --seeds $$((($(SEEDS) + 49) / 50)) --first $(FIRST)
	$(BIN)/python -m tests.simulation.application.run --seeds $$((($(SEEDS) + 49) / 50)) --first $(FIRST)

memory-search: $(VENV)/.tools $(VENV)/.go
	$(BIN)/python -m tests.e2e.memory_search.run $(ARGS)

linearizability: $(VENV)/.tools $(VENV)/.go
	$(BIN)/python -m tests.e2e.linearizability.run $(ARGS)

mutants: $(VENV)/.tools $(VENV)/.go
	$(BIN)/python -m tests.mutants.run $(ARGS)

# Only an argument counts: the variable of a shell may name a cluster in which nobody wants tests.
ifeq ($(origin KUBECONFIG),command line)
e2e: $(VENV)/.tools
	$(BIN)/python -m pytest tests/e2e/test_any_cluster.py --kubeconfig="$(KUBECONFIG)" $(ARGS)
else
e2e: $(E2E_TOOLS)
	$(BIN)/python -m tests.cluster.binary
	$(PYTEST) --numprocesses 3 --dist loadgroup -m "not release_check" $(or $(TESTS),tests/e2e) $(ARGS)
endif

e2e-oldest: $(VENV)/.tools $(VENV)/.go $(OLDEST_PREFIX)/.installed
	$(BIN)/python -m pytest tests/e2e/test_any_cluster.py --programs=$(OLDEST_PREFIX)/bin $(ARGS)

e2e-kubelet: $(VENV)/.tools $(VENV)/.go $(KUBELET_PREFIX)/.installed
	$(BIN)/python -m tests.e2e.kubelet.support.run $(KUBELET_PREFIX)/bin $(ARGS)

e2e-host: $(VENV)/.tools
	$(BIN)/python -m tests.e2e.host.support.image
	$(BIN)/python -m pytest tests/e2e/host $(ARGS)

docs: $(VENV)/.installed $(DOCS_VENV)/.installed
	rm -rf build/docs && mkdir -p build
	$(BIN)/python -c 'from slimjobs.http.openapi.document import document; print(document().decode())' >build/openapi.json
	$(DOCS_VENV)/bin/python docs/generator/build.py . build/openapi.json build/docs
	@echo "The manual is at file://$(CURDIR)/build/docs/index.html"

test-docs: docs $(VENV)/.tools
	$(BIN)/python -m pytest $(or $(TESTS),tests/website) $(ARGS)

screenshots: $(VENV)/.tools
	$(BIN)/python -m tests.e2e.dashboard.screenshots $(ARGS)

image:
	$(ENGINE) build --file deploy/Dockerfile --tag "$$(sed -n 's/^ *image: //p' deploy/kubernetes/base/nodes.yaml)" $(ARGS) .

dist: $(VENV)/.tools $(HELM_PREFIX)/.installed
	rm -rf dist
	$(BIN)/python -m hatchling build --directory dist
	cd deploy/client && "$(abspath $(BIN))/python" -m hatchling build --target wheel --directory ../../dist
	$(HELM_PREFIX)/bin/helm package deploy/chart --destination dist
	$(HELM_PREFIX)/bin/helm lint --strict --quiet --kube-version $(OLDEST) dist/*.tgz
	$(BIN)/python -m pytest $(or $(TESTS),tests/release) $(ARGS)

lint-workflow: $(ACTIONLINT_PREFIX)/.installed
	$(ACTIONLINT_PREFIX)/bin/actionlint .github/workflows/*.yaml

format: $(VENV)/.tools
	$(BIN)/ruff check --fix
	$(BIN)/ruff format

# The Go compiler builds etcd and the control plane. Nomad is only installed if its section is measured.
bench: $(VENV)/.tools $(VENV)/.go $(if $(filter nomad,$(or $(ARGS),nomad)),$(NOMAD_PREFIX)/.installed) \
		$(if $(filter containers,$(or $(ARGS),containers)),$(VENV)/docker/.installed)
	PATH="$(NOMAD_PREFIX)/bin:$$PATH" $(BIN)/python tests/bench/run.py $(ARGS)

clean:
	rm -rf $(VENV) dist build .mypy_cache .pytest_cache .ruff_cache .import_linter_cache .hypothesis .coverage*
	find . -name __pycache__ -type d -prune -exec rm -rf {} +
