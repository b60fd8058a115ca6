"""The choice of `on_unavailable` for one check. The shared cases in tests/clients cover the answers to checks."""

from __future__ import annotations

import pytest

from quorate import Client, Unavailable


def test_choice_of_a_check_replaces_that_of_its_client() -> None:
    with Client("http://127.0.0.1:1") as client:
        denied = client.check("a")
        assert (denied.admitted, "refused" in denied.error) == (False, True)
        allowed = client.check("a", hits=3, on_unavailable="allow")
        assert (allowed.admitted, allowed.granted) == (True, 3)
        with pytest.raises(Unavailable, match="refused"):
            client.check("a", on_unavailable="raise")


def test_misspelled_choice_is_refused_while_the_nodes_answer(client: Client, name: str) -> None:
    with pytest.raises(ValueError, match="is not a choice"):
        client.check(name, domain="test", on_unavailable="Allow")  # type: ignore[arg-type]
