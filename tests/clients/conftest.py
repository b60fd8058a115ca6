"""Ends the output with the line that the gate shows."""

import pytest


def pytest_unconfigure(config: pytest.Config) -> None:
    if reporter := config.pluginmanager.get_plugin("terminalreporter"):
        passed, failed, errors = (len(reporter.stats.get(outcome, [])) for outcome in ("passed", "failed", "error"))
        reporter.write_line(f"clients: {passed} passed, {failed + errors} failed")
