"""The progress of simulated attempts, tries and groups."""

import pytest

from slimjobs.testing import AttemptOutcome, Simulation

JOBS = {
    "convert": {"Command": ["convert"], "Requeue": {"Times": 1, "DelaySeconds": 100}},
    "both": {"GroupOf": ["convert"]},
}


def progress(simulation, run):
    status = simulation.client.status(run, progress=True)
    return status.percent, status.progress_text


def test_each_try_reports_its_last_percentage_while_it_runs():
    outcomes = iter([AttemptOutcome(10, 1, "10% one\n40% two\nwarning\n"), AttemptOutcome(1000, 0, "5% again")])
    with Simulation({"Configurations": JOBS}) as simulation:
        simulation.job("convert", behaviour=lambda _: next(outcomes))
        run, seen = simulation.client.trigger("convert"), []
        for seconds in (5, 10, 500, 1000):
            simulation.advance(seconds)
            seen.append(progress(simulation, run))
    assert seen == [(40, "two"), (None, None), (5, "again"), (None, None)]


@pytest.mark.slow
def test_finished_bar_of_a_library_leaves_the_report_of_the_job():
    bar = "\rweights:   0%|    | 0/3 [00:00<?, ?it/s]\rweights: 100%|####| 3/3 [00:02<00:00,  1.50it/s]\n"
    with Simulation({"Configurations": JOBS}) as simulation:
        simulation.job("convert", takes=100, output="5,5\u00a0% Aufnahme\n" + bar)
        run = simulation.client.trigger("convert")
        simulation.advance(60)
        assert progress(simulation, run) == (5.5, "Aufnahme")


@pytest.mark.slow
def test_group_reports_its_ended_items():
    with Simulation({"Configurations": JOBS}) as simulation:
        simulation.job("convert", takes=10, output="90%\n")
        run, seen = simulation.client.trigger("both", items=[{}, {}]), []
        for seconds in (5, 10, 10):
            simulation.advance(seconds)
            seen.append(progress(simulation, run))
    assert seen == [(0, "0 of 2 ended"), (50, "1 of 2 ended"), (100, "2 of 2 ended")]
