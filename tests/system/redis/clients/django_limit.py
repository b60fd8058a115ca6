"""django_limit.py BACKEND URL: limits requests with django-ratelimit on this cache, and prints a word for each."""

import sys

from django.conf import settings
from django.test import RequestFactory
from django_ratelimit.core import is_ratelimited

LIMIT = 3

settings.configure(CACHES={"default": {"BACKEND": sys.argv[1], "LOCATION": sys.argv[2]}})
request = RequestFactory().get("/login")
for _ in range(2 * LIMIT):
    # The window is so long that it does not end during a test.
    is_limited = is_ratelimited(request, group="login", key="ip", rate=f"{LIMIT}/100000d", increment=True)
    print("denied" if is_limited else "admitted")
