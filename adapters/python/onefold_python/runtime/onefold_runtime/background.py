"""The tasks that the lifespan or earlier requests have left in the event loop.

They run within later requests. One that exceeds a limit has that request undone, which brings it
back. So the node is told which of them runs, and says afterwards which has failed.
"""

import asyncio
from typing import Any

from wit.imports.onefold.service_v1 import host

run_plainly = asyncio.Handle._run

# Each task has a context of its own, whose address serves as its number.
tasks: dict[int, asyncio.Task[Any]] = {}
dropped = 0


def begin_request(loop: asyncio.AbstractEventLoop) -> None:
    tasks.clear()
    tasks.update((id(task.get_context()), task) for task in asyncio.all_tasks(loop))
    drop_failed()


def drop_failed() -> None:
    global dropped
    failed = host.failed_background_task()
    if failed != dropped and failed in tasks:
        print(f"background task {failed} is cancelled: {tasks[failed]!r}")
        tasks[failed].cancel()
    dropped = failed


def run(handle: asyncio.Handle) -> None:
    """Stands in for the method by which a loop runs each of its callbacks."""
    number = id(handle.get_context())
    if number not in tasks:
        run_plainly(handle)
        return
    host.set_background_task(number)
    try:
        run_plainly(handle)
    finally:
        host.set_background_task(0)


asyncio.Handle._run = run  # type: ignore[assignment,method-assign]
