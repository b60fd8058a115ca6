"""What becomes of a request to a web application. Both middlewares use it, so they answer alike."""

import json
from dataclasses import dataclass

from ._warnings import Warnings
from .answers import FORWARDED_HEADERS, Decision
from .errors import RequestRejected

Headers = list[tuple[str, str]]


@dataclass(frozen=True)
class Refusal:
    """The response to a request that the application does not get."""

    status: int
    title: str
    quota_headers: Headers

    @property
    def body(self) -> bytes:
        """The problem as JSON."""
        return json.dumps({"title": self.title, "status": self.status}).encode()

    @property
    def headers(self) -> Headers:
        """All headers of the response."""
        length = str(len(self.body))
        return [*self.quota_headers, ("content-type", "application/problem+json"), ("content-length", length)]


def of_decision(decision: Decision) -> Refusal | Headers:
    """Returns the refusal, or the headers to add to the response of the application."""
    headers = [(name, decision.headers[name]) for name in FORWARDED_HEADERS if name in decision.headers]
    if decision:
        return headers
    if decision.is_unavailable:
        return Refusal(503, "The quota cannot be checked now", headers)
    return Refusal(429, "The quota is used up", headers)


def of_rejection(error: RequestRejected, domain: str, warnings: Warnings) -> Refusal:
    """Returns the refusal if the request is to blame. Otherwise the service is set up wrongly, and it raises."""
    if error.status != 400:
        raise error
    # The values come from the request, which may have chosen one that is too long.
    text = "a request in the domain %r got status 400, because it cannot be counted; check `count_by`: %s"
    warnings.warn(text, domain, error)
    return Refusal(400, "The request cannot be counted", [])
