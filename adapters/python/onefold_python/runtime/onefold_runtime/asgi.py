"""The server's side of ASGI 3, for HTTP and lifespan."""

import asyncio
import gc
import inspect
import sys
from collections.abc import Awaitable, Callable
from typing import Any
from urllib.parse import unquote

from . import background, waiting
from .exchange import ClientGone, Exchange

Message = dict[str, Any]
Application = Callable[..., Awaitable[None]]

# From 2.4 on, Starlette no longer listens for a client that leaves a silent stream.
VERSIONS = {"version": "3.0", "spec_version": "2.3"}
PIECE_BYTES = 256 << 10
CLEANUP_SECONDS = 0.001


def is_asgi(application: Any) -> bool:
    return any(map(inspect.iscoroutinefunction, (application, type(application).__call__)))


class Loop(asyncio.BaseEventLoop):
    """An event loop of timers alone. WASI has no threads, so their work is done on the spot."""

    def __init__(self) -> None:
        super().__init__()
        self._selector = self
        self.after_wait: Callable[[], None] = lambda: None

    def select(self, timeout: float | None) -> list[object]:
        if timeout is None:
            raise RuntimeError("it waits for another request, and a service has one at a time")
        if timeout:
            waiting.sleep(min(timeout, waiting.SLICE_SECONDS))
            self.after_wait()
        return []

    def _process_events(self, events: list[object]) -> None:
        pass

    def _write_to_self(self) -> None:
        pass

    def run_in_executor(  # type: ignore[override]
        self, executor: Any, func: Callable[..., Any], *args: Any
    ) -> asyncio.Future[Any]:
        return self.create_task(run_here(func, *args))


async def run_here(function: Callable[..., Any], *arguments: Any, **_options: Any) -> Any:
    """As in a thread, the function sees no event loop. Django's database insists on that."""
    loop = asyncio.get_running_loop()
    asyncio._set_running_loop(None)
    try:
        return function(*arguments)
    finally:
        asyncio._set_running_loop(loop)


class Connection:
    def __init__(self, exchange: Exchange) -> None:
        self.exchange = exchange
        self.has_request = False
        self.ended = asyncio.Event()

    def look_for_client(self) -> None:
        if not waiting.has_client():
            self.ended.set()

    async def receive(self) -> Message:
        if self.has_request:
            self.look_for_client()
            await self.ended.wait()
            return {"type": "http.disconnect"}
        try:
            body = self.exchange.body.read(PIECE_BYTES)
        except ClientGone:
            self.ended.set()
            return {"type": "http.disconnect"}
        self.has_request = not body
        return {"type": "http.request", "body": body, "more_body": bool(body)}

    async def send(self, message: Message) -> None:
        if message["type"] == "http.response.start" and self.exchange.response is None:
            headers = [
                (name.decode("latin-1"), value) for name, value in message.get("headers", [])
            ]
            self.exchange.begin(message["status"], headers)
        elif message["type"] == "http.response.body" and not self.exchange.is_complete:
            try:
                self.exchange.write(bytes(message.get("body", b"")))
            except ClientGone:
                self.ended.set()
                raise
            if not message.get("more_body"):
                self.exchange.is_complete = True
                self.ended.set()
        else:
            raise RuntimeError(f"the message {message['type']} is not expected here")


class Server:
    def __init__(self, application: Application) -> None:
        self.application = application
        self.state: dict[str, Any] = {}
        self.loop = Loop()
        asyncio.set_event_loop(self.loop)
        if "anyio" in sys.modules:
            # Starlette runs plain functions through this.
            __import__("anyio.to_thread").to_thread.run_sync = run_here
        self.loop.run_until_complete(self.start())

    async def start(self) -> None:
        """A service never shuts down, so its lifespan has only a beginning."""
        inbox: asyncio.Queue[Message] = asyncio.Queue()
        outbox: asyncio.Queue[Message] = asyncio.Queue()
        inbox.put_nowait({"type": "lifespan.startup"})
        scope = {"type": "lifespan", "asgi": VERSIONS, "state": self.state}
        self.lifespan = asyncio.ensure_future(self.application(scope, inbox.get, outbox.put))
        answer = asyncio.ensure_future(outbox.get())
        await asyncio.wait([self.lifespan, answer], return_when=asyncio.FIRST_COMPLETED)
        if self.lifespan.done():
            # An application that knows no lifespan raises an exception, as the specification allows.
            self.lifespan.exception()
        await asyncio.sleep(0)
        if not answer.cancel() and answer.result()["type"] == "lifespan.startup.failed":
            raise RuntimeError(answer.result().get("message", "").strip() or "its lifespan failed")

    def serve(self, exchange: Exchange) -> None:
        self.call_application(exchange)
        if not waiting.has_client() and not waiting.is_stopped():
            # A generator that was left at its `yield` holds its locks until it is collected.
            gc.collect()
            self.loop.run_until_complete(asyncio.sleep(CLEANUP_SECONDS))

    def call_application(self, exchange: Exchange) -> None:
        headers = [("host", exchange.authority.encode()), *exchange.headers]
        scope = {
            "type": "http",
            "asgi": VERSIONS,
            "http_version": "1.1",
            "method": exchange.method,
            "scheme": exchange.scheme,
            "path": unquote(exchange.path),
            "raw_path": exchange.path.encode(),
            "query_string": exchange.query.encode(),
            "root_path": "",
            "headers": [(name.encode(), value) for name, value in headers],
            "client": (exchange.client, 0),
            "server": exchange.server,
            "state": self.state.copy(),
        }
        connection = Connection(exchange)
        self.loop.after_wait = connection.look_for_client
        background.begin_request(self.loop)
        call = self.application(scope, connection.receive, connection.send)
        task = asyncio.ensure_future(call, loop=self.loop)
        try:
            self.loop.run_until_complete(task)
        except Exception:
            # Frameworks raise errors of their own for a client that is gone.
            if exchange.is_complete or not connection.ended.is_set():
                raise
        finally:
            task.cancel()
            if waiting.is_stopped():
                # One of them has failed, and would do so again in the next request.
                for begun in asyncio.all_tasks(self.loop).difference(background.tasks.values()):
                    begun.cancel()
