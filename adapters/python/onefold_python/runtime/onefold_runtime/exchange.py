"""One request and its response, in Python's terms."""

import io
import traceback
from collections.abc import Buffer, Iterable
from contextlib import ExitStack, suppress
from types import TracebackType
from typing import Self

from componentize_py_types import Err, Ok
from wit.imports.wasi.http_v0_2 import types as http
from wit.imports.wasi.io_v0_2.streams import InputStream, OutputStream, StreamError_Closed

from .waiting import raise_if_stopped

Headers = list[tuple[str, bytes]]

# Only the node knows what holds for a connection, and WASI refuses these.
OF_THE_CONNECTION = {
    "connection", "host", "http2-settings", "keep-alive", "proxy-authenticate",
    "proxy-authorization", "proxy-connection", "transfer-encoding", "upgrade",
}  # fmt: skip


class ClientGone(ConnectionResetError):
    """The client has closed its connection before the end."""


class RequestBody(io.RawIOBase):
    def __init__(self, stream: InputStream) -> None:
        self.stream = stream

    def readable(self) -> bool:
        return True

    def receive(self, bytes_max: int) -> bytes:
        """The next bytes; none at the end."""
        data = b""
        while bytes_max and not data:
            try:
                data = self.stream.blocking_read(bytes_max)
            except Err as error:
                if isinstance(error.value, StreamError_Closed):
                    break
                raise ClientGone("the request's body was cut off") from None
            finally:
                raise_if_stopped()
        return data

    def readinto(self, buffer: Buffer) -> int:
        # The caller resizes its buffer next, which fails while a traceback keeps a view of it.
        with memoryview(buffer) as view:
            data = self.receive(len(view))
            view[: len(data)] = data
        return len(data)


def method_name(method: http.Method) -> str:
    if isinstance(method, http.Method_Other):
        return method.value
    return type(method).__name__.removeprefix("Method_").upper()


class Exchange:
    """As a context, it turns an exception into status 500, or into an answer that is cut off."""

    def __init__(self, request: http.IncomingRequest, out: http.ResponseOutparam) -> None:
        self.method = method_name(request.method())
        self.path, _, self.query = (request.path_with_query() or "/").partition("?")
        self.scheme = "https" if isinstance(request.scheme(), http.Scheme_Https) else "http"
        self.authority = request.authority() or "localhost"
        with request.headers() as fields:
            self.headers: Headers = [(name.lower(), value) for name, value in fields.entries()]
        self.client = dict(self.headers).get("x-forwarded-for", b"").decode()
        self.resources = ExitStack()
        incoming = self.resources.enter_context(request.consume())
        self.body = RequestBody(self.resources.enter_context(incoming.stream()))
        self.out = out
        self.response: tuple[http.OutgoingBody, OutputStream] | None = None
        self.bytes_left: int | None = None
        self.is_complete = False

    @property
    def server(self) -> tuple[str, int]:
        host, _, port = self.authority.rpartition(":")
        if host and port.isascii() and port.isdigit():
            return host, int(port)
        return self.authority, 443 if self.scheme == "https" else 80

    def begin(self, status: int, headers: Iterable[tuple[str, bytes]]) -> None:
        kept = [(name.lower(), value.strip()) for name, value in headers]
        kept = [(name, value) for name, value in kept if name not in OF_THE_CONNECTION]
        length = dict(kept).get("content-length")
        self.bytes_left = None if length is None else int(length)
        try:
            response = http.OutgoingResponse(http.Fields.from_list(kept))
            response.set_status_code(status)
        except Err:
            raise ValueError(f"the status {status} or a header of it is not valid HTTP") from None
        body = response.body()
        http.ResponseOutparam.set(self.out, Ok(response))
        self.response = body, body.write()

    def write(self, data: bytes) -> None:
        if self.response is None:
            raise RuntimeError("a body was written before the response began")
        if self.bytes_left is not None:
            self.bytes_left -= len(data)
            if self.bytes_left < 0:
                raise RuntimeError("the body is longer than its Content-Length")
        _, stream = self.response
        written = 0
        try:
            while written < len(data):
                if room := stream.check_write():
                    stream.write(data[written : written + room])
                    written += room
                else:
                    with stream.subscribe() as writable:
                        writable.block()
            stream.blocking_flush()
        except Err:
            raise_if_stopped()
            raise ClientGone("the client takes no more of the response") from None

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> bool:
        if error is not None and not isinstance(error, ClientGone):
            traceback.print_exception(error)
        if self.response is None:
            self.begin(500, [("content-type", b"text/plain")])
            with suppress(ClientGone):
                self.write(b"Internal Server Error\n")
            self.is_complete = True
        self.end()
        return True

    def end(self) -> None:
        assert self.response is not None
        body, stream = self.response
        stream.__exit__(None, None, None)
        if self.is_complete:
            # An answer to HEAD is shorter than its Content-Length. The node cuts off any other that is.
            with suppress(Err):
                http.OutgoingBody.finish(body, None)
        else:
            body.__exit__(None, None, None)
        self.resources.close()
