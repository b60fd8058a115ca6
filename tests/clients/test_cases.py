"""One test for each case and library. The first test of a topic runs all of its selected tests."""

import asyncio

import pytest
from nodes import start_nodes
from topics import TopicRun, Trial, load_trials

ERRORS: dict[Trial, Exception | None] = {}


@pytest.mark.parametrize("trial", load_trials(), ids=str)
def test(trial: Trial, request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> None:
    if trial not in ERRORS:
        selected = [item.callspec.params["trial"] for item in request.session.items if item.module is request.module]
        trials = [each for each in selected if each.topic is trial.topic]
        if trial.topic.get("clusterPerLibrary"):
            trials = [each for each in trials if each.library == trial.library]
        ERRORS.update(dict.fromkeys(trials, RuntimeError("the topic did not run; read the error of its first test")))
        directory = tmp_path_factory.mktemp(trial.topic["name"])
        with start_nodes(trial.topic["cluster"], trial.topic.get("release"), directory) as nodes:
            ERRORS.update(asyncio.run(TopicRun(trials, nodes).errors()))
    if error := ERRORS[trial]:
        raise error
