"""What the package promises as a whole. `test_documentation.py` also runs the guides of earlier releases."""

import importlib
import inspect
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import quorate

from .cluster import REPOSITORY
from .released import RELEASES, released_files

CREATED_BY_CLIENTS = ("Lock", "Reservation")


def public_parts(package: Any) -> Iterator[tuple[str, Any]]:
    for name in package.__all__:
        yield name, (part := getattr(package, name))
        if inspect.isclass(part):
            yield from ((f"{name}.{each}", getattr(part, each)) for each in dir(part) if not each.startswith("_"))
            yield from ((f"{name}({base.__name__})", None) for base in part.__mro__)
            if name not in CREATED_BY_CLIENTS:
                yield f"{name}()", part.__init__


def test_names_and_parameters_of_the_release_still_exist(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    released_files(RELEASES[-1], "client/python/src/quorate", tmp_path).rename(tmp_path / "released_quorate")
    monkeypatch.syspath_prepend(tmp_path)
    current = dict(public_parts(quorate))
    for name, released in public_parts(importlib.import_module("released_quorate")):
        assert name in current
        if not inspect.isfunction(released):
            continue
        old, new = (inspect.signature(each).parameters for each in (released, current[name]))
        for position, (key, was) in enumerate(old.items()):
            assert new[key].kind == was.kind, f"{name}: {key}"
            assert was.kind == was.KEYWORD_ONLY or list(new)[position] == key, f"{name}: {key}"
            assert was.default is was.empty or callable(was.default) or new[key].default == was.default, (
                f"{name}: {key}"
            )
        assert all(new[key].default is not inspect.Parameter.empty for key in new.keys() - old.keys()), name


def test_package_has_the_licence_of_the_repository() -> None:
    assert (REPOSITORY / "client/python/LICENSE").read_text() == (REPOSITORY / "LICENSE").read_text()
