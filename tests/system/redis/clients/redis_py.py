"""redis_py.py URL KEY [CA]: runs the commands that ../libraries.rs describes, and prints their replies."""

import sys

import redis


def main(url: str, key: str, ca: str | None = None) -> None:
    client = redis.from_url(url, ssl_ca_certs=ca) if ca else redis.from_url(url)
    print(client.incr(key))
    print(*client.pipeline(transaction=False).incrby(key, 5).expire(key, 3600).execute())
    print(*client.pipeline().incr(key).expire(key, 3600, nx=True).execute())
    try:
        client.eval("return 1", 0)
    except redis.ResponseError:
        print("refused")
    value, missing = client.mget(key, "missing")
    print(int(value), missing is None)


main(*sys.argv[1:])
