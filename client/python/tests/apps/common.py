"""What the applications for real servers share. As in most services, the client is created by the import."""

import os

import quorate

URLS = os.environ["QUORATE_URLS"].split(",")
BY_KEY = quorate.header("X-Api-Key", hashed=True)

client = quorate.Client(URLS, timeout=20, on_unavailable="raise")
# With --preload, the workers inherit its open connection.
client.check("import", domain="nobody")


def token_of(lock: str) -> str:
    """Returns the worker and the fencing token that it got."""
    with client.lock(lock) as held:
        return f"{os.getpid()} {held.token}"
