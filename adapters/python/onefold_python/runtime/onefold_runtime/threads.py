"""Stands in for the parts of the standard library that need a thread or a pair of sockets."""

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from . import waiting
from .asgi import Loop


def submit(
    _pool: ThreadPoolExecutor, function: Callable[..., Any], /, *arguments: Any, **options: Any
) -> Future[Any]:
    """Does the work on the spot."""
    future: Future[Any] = Future()
    try:
        future.set_result(function(*arguments, **options))
    except Exception as error:
        future.set_exception(error)
    return future


def wait(_condition: threading.Condition, timeout: float | None = None) -> bool:
    """Queues and events wait by this. Nobody can notify it, so it only lets its time pass."""
    if timeout is None:
        raise RuntimeError("it waits for another thread, and a service has none")
    waiting.sleep(max(timeout, 0))
    return False


def replace() -> None:
    threading.Condition.wait = wait  # type: ignore[method-assign,assignment]
    ThreadPoolExecutor.submit = submit  # type: ignore[method-assign,assignment]
    for module in asyncio, asyncio.events:
        vars(module)["new_event_loop"] = Loop
