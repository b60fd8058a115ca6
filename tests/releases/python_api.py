"""Fails if griffe finds a breaking change between two versions of the Python client.

Usage: python_api.py RELEASED_SOURCES CURRENT_SOURCES

`griffe check` would add a branch and a work tree to the repository.
"""

import sys

import griffe

released, current = (griffe.load("quorate", search_paths=[path], resolve_aliases=True) for path in sys.argv[1:])
sys.exit("\n".join(change.explain() for change in griffe.find_breaking_changes(released, current)) or None)
