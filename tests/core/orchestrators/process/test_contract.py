"""The process runner, local and shared, keeps the contract of orchestrators."""

import pytest

from tests.core.orchestrators.support.contract import OrchestratorContract, endings, shell


@pytest.fixture
async def contract_world(open_world, tmp_path):
    async with open_world(tmp_path) as world:
        yield world


class TestContract(OrchestratorContract):
    pass


async def test_working_directory_applies_to_one_attempt(contract_world, tmp_path):
    usual = await contract_world.output(await contract_world.run(shell("pwd")))
    await contract_world.run(shell("touch here", working_directory=str(tmp_path)))
    assert (tmp_path / "here").exists()
    assert await contract_world.output(await contract_world.run(shell("pwd"))) == usual


async def test_missing_working_directory_is_named(contract_world):
    job = await contract_world.run(shell("true", working_directory="/no/such"))
    assert endings(job) == [(126, "StartError")]
    assert b"WorkingDirectory /no/such: No such file" in await contract_world.output(job)
