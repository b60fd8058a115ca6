"""Requests that find out whether nodes work again, so that no caller has to.

Each has its own thread and connection, also for an `AsyncClient`. An event loop may be blocked, or last for only one
request, and no probe must wait behind checks.
"""

import time
from functools import partial

import httpx

from ._http import Exchange, Options, for_one_connection
from ._nodes import Node
from ._process import start_thread
from ._steps import Failure, Reply, Request, Send

PROBE_TIMEOUT = 4.0
"""Longer than a node waits for a decision."""
ASK_EVERY = 1.0
"""Seconds between two requests for the health of one node."""


def probe(options: Options, node: Node, request: Request, *headers: tuple[str, str]) -> Reply | Failure:
    """Sends a request in the calling thread."""
    url = node.url + request.path
    step = Send(node, url, request.method, request.content, PROBE_TIMEOUT, PROBE_TIMEOUT, headers=headers)
    with httpx.Client(**for_one_connection(options.trust.context())) as connection:
        return Exchange(options, step).run(connection)


def ask_skipped_nodes(options: Options, chosen: Node) -> None:
    """Asks the overdue nodes other than the chosen one for their health. Any response ends their silence."""
    for node in options.nodes.overdue():
        if node != chosen and options.nodes.begin_asking(node):
            try:
                start_thread("quorate-health", partial(_ask, options, node))
            except RuntimeError:
                options.nodes.end_asking(node)


def _ask(options: Options, node: Node) -> None:
    until = time.monotonic() + ASK_EVERY
    try:
        if isinstance(probe(options, node, Request("GET", "/health")), Failure):
            options.nodes.avoid(node)
        time.sleep(max(until - time.monotonic(), 0.0))
    finally:
        options.nodes.end_asking(node)
