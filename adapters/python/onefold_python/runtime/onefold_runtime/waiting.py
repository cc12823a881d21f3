"""Waits after which a request learns that the node has stopped it.

When a request fails in the middle of its answer, the node resumes it where it last waited. So each
wait of an application passes through here, and the interpreter can unwind in good order.
"""

import time

from wit.imports.onefold.service_v1.host import State, request_state

# How long a stop, or a client that has left, can go unnoticed.
SLICE_SECONDS = 1.0

sleep_once = time.sleep


class Stopped(BaseException):
    """The node has cut the answer off. Like KeyboardInterrupt, it is not for `except Exception`."""


def has_client() -> bool:
    return request_state() == State.OPEN


def is_stopped() -> bool:
    return request_state() == State.STOPPED


def raise_if_stopped() -> None:
    if is_stopped():
        raise Stopped("the request was stopped here, where it had last waited")


def sleep(seconds: float, /) -> None:
    """Stands in for `time.sleep`."""
    while True:
        sleep_once(min(seconds, SLICE_SECONDS))
        raise_if_stopped()
        seconds -= SLICE_SECONDS
        if seconds <= 0:
            return
