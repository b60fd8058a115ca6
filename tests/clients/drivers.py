"""Starts the driver of a library, and exchanges JSON lines with it. README.md has the protocol."""

import asyncio
import itertools
import json
import os
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

Json = dict[str, Any]

REPOSITORY = Path(__file__).parents[2]
TARGET = REPOSITORY / os.environ.get("CARGO_TARGET_DIR", "target")
PYTHON_DRIVER = [sys.executable, REPOSITORY / "client/python/tests/driver.py"]
COMMANDS = {
    "go": [TARGET / "clients/go-driver"],
    "typescript": ["node", REPOSITORY / "client/typescript/test/driver.mjs"],
    "rust": [TARGET / "debug/examples/driver"],
    "python_sync": [*PYTHON_DRIVER, "sync"],
    "python_async": [*PYTHON_DRIVER, "async"],
}
LINE_BYTES_MAX = 8 << 20


class Driver:
    """A running driver."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        self._process = process
        self._numbers = itertools.count(1)
        self._pending: dict[int, asyncio.Future[Json]] = {}

    def start(self, calls: list[Json]) -> list[asyncio.Future[Json]]:
        """Starts calls concurrently, and sets the `n` of each. A result has `ok` or `error`."""
        for call in calls:
            call["n"] = next(self._numbers)
            self._pending[call["n"]] = asyncio.get_running_loop().create_future()
        self._process.stdin.write(json.dumps(calls).encode() + b"\n")
        return [self._pending[call["n"]] for call in calls]

    async def deliver_results(self) -> None:
        """Runs until the driver exits, which it must not do by itself."""
        while line := await self._process.stdout.readline():
            result = json.loads(line)
            pending = self._pending.pop(result.pop("n"))
            if not pending.cancelled():
                pending.set_result(result)
        raise RuntimeError(f"the driver exited with status {await self._process.wait()}; read its standard error")


@asynccontextmanager
async def run_driver(library: str) -> AsyncIterator[Driver]:
    """Runs a driver until the block ends. If the driver fails, the block is cancelled and raises."""
    process = await asyncio.create_subprocess_exec(
        *COMMANDS[library],
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        limit=LINE_BYTES_MAX,
        env={**os.environ, "PYTHONPATH": str(REPOSITORY / "client/python/src")},
    )
    try:
        async with asyncio.TaskGroup() as tasks:
            driver = Driver(process)
            delivery = tasks.create_task(driver.deliver_results())
            yield driver
            delivery.cancel()
    finally:
        if process.returncode is None:
            process.kill()
        process.stdin.close()
        await process.communicate()
