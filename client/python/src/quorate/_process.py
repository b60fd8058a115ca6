"""What a fork must not share with its child, what it must, and threads in the background."""

import contextvars
import mmap
import os
import threading
from collections.abc import Callable


def start_thread(name: str, work: Callable[[], object], context: contextvars.Context | None = None) -> None:
    """Starts a thread that does not keep the process alive. Raises `RuntimeError` if that is not possible.

    By default its context is empty. Tracing libraries, and some builds of Python, would pass on that of the caller.
    """
    run = (contextvars.Context() if context is None else context).run
    threading.Thread(target=run, args=[work], name=name, daemon=True).start()


class PerProcess[T]:
    """A value of which each process gets its own, when it first needs it. Threads may share it.

    It asks for the process id each time, because servers that fork in C do not run the hooks of Python.
    """

    def __init__(self, create: Callable[[], T]) -> None:
        self._create = create
        # A child keeps the value of its parent, because finalizing it would touch connections that are not its own.
        self._values: dict[int, T] = {}

    def get(self) -> T:
        """Returns the value of this process."""
        process = os.getpid()
        value = self._values.get(process)
        return self._values.setdefault(process, self._create()) if value is None else value

    def take(self) -> T | None:
        """Removes the value of this process, so that `get` creates another."""
        return self._values.pop(os.getpid(), None)


class SharedTime:
    """A time that children of a fork can read while their parent changes it."""

    def __init__(self, value: float) -> None:
        self._cell = memoryview(mmap.mmap(-1, 8)).cast("d")
        self.set(value)

    def get(self) -> float:
        """Returns the time."""
        return self._cell[0]

    def set(self, value: float) -> None:
        """Changes the time for all processes."""
        self._cell[0] = value
