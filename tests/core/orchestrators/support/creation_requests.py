"""The request that creates the container of a job."""

from slimjobs.core.orchestrators.containers import creation, programs
from slimjobs.core.orchestrators.containers.own_container import Placement
from slimjobs.core.orchestrators.process import RunnerSettings
from slimjobs.core.orchestrators.process.states import RunObject

ON_HOST = Placement()
DEFAULTS, WITH_PROXIES = RunnerSettings(), RunnerSettings(pass_proxy_variables=True)
PROXY = "http://proxy.example:3128"
PROXIES = {"HTTP_PROXY": PROXY, "http_proxy": PROXY}
RUNNER_VARIABLES = PROXIES | {"OTHER_PROXY": "a", "FTP_PROXY": ""}


def request_for(job, placement=ON_HOST, settings=DEFAULTS, environment=RUNNER_VARIABLES, **secrets):
    run = RunObject(job.name, "uid", job.cluster, job.run, job.path, programs.program(job))
    return creation.create_request(run, "runner", placement, secrets, settings, environment)


def variables(request):
    return dict(each.split("=", 1) for each in request["Env"])
