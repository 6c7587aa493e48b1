# The container image of a node:  make image
#
# Packages are installed as the lock file has them, verified by hash. The container runs as an unprivileged user, writes
# only to its volumes and compiles nothing when it starts, so its root file system may be read-only.

FROM python:3.15-slim AS build
WORKDIR /source
RUN python -m venv /slimjobs
ENV PATH=/slimjobs/bin:$PATH PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_NO_CACHE_DIR=1
COPY requirements.lock ./
# To use another package index or certificate:  --secret id=pip.conf,src=...
RUN --mount=type=secret,id=pip.conf,target=/etc/pip.conf \
    pip install --no-deps --require-hashes --only-binary :all: --no-compile -r requirements.lock
COPY pyproject.toml README.md LICENSE ./
COPY eventlog eventlog
COPY projections projections
COPY core core
COPY http http
COPY deploy/slimjobs deploy/slimjobs
COPY deploy/compile_lean.py /slimjobs/
# Removes the build tools, libraries' own tests, and the Kubernetes client's unused parts, which are nearly all of it.
# Of the descriptions of AWS services, the archiver needs only S3 and those that issue credentials.
# `AsyncClient` goes too, since the image lacks its extra.
RUN pip install --no-deps --no-index --no-build-isolation --no-compile . \
 && pip uninstall --quiet --yes hatchling packaging pathspec pluggy tomlkit trove-classifiers setuptools pip \
 && cd /slimjobs/lib/python*/site-packages/kubernetes \
 && rm -r aio client/api client/models/[!_]* \
 && rm -f */*_test.py */test_*.py \
 && rm -r ../trio/_tests ../trio/_core/_tests ../websocket/tests \
 && rm -r ../slimjobs/client/async* \
 && for service in ../botocore/data/*/ ../boto3/data/*/; do \
      case $service in */s3/ | */sts/ | */sso*/ | */signin/) ;; *) rm -r "$service" ;; esac; \
    done

FROM python:3.15-slim
COPY --from=build /slimjobs /slimjobs
# MALLOC_ARENA_MAX: otherwise each thread that waits for the API server would keep memory of its own.
# GLIBC_TUNABLES: nor does a thread keep a cache of freed blocks, whose pages could not be returned to the system.
# PYTHONNODEBUGRANGES: tracebacks name lines but no columns, which saves a third of a MiB.
ENV PATH=/slimjobs/bin:$PATH PYTHONDONTWRITEBYTECODE=1 PYTHONNODEBUGRANGES=1 SlimData__Directory=/database \
    MALLOC_ARENA_MAX=1 GLIBC_TUNABLES=glibc.malloc.tcache_count=0
# The base image has no bytecode of its standard library. Without this, each start would mostly compile.
RUN python /slimjobs/compile_lean.py "$(python -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')" /slimjobs/lib \
 && rm /slimjobs/compile_lean.py \
 && install --directory --owner=10001 --group=10001 /database
USER 10001:10001
EXPOSE 5000 3262
ENTRYPOINT ["slimjobs"]
CMD ["serve"]
