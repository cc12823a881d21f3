"""The server's side of WSGI (PEP 3333)."""

import io
import sys
from collections.abc import Callable
from typing import Any
from urllib.parse import unquote_to_bytes
from wsgiref.types import WSGIApplication, WSGIEnvironment

from .exchange import Exchange


def environment(exchange: Exchange) -> WSGIEnvironment:
    host, port = exchange.server
    variables: WSGIEnvironment = {}
    for name, value in exchange.headers:
        # Such a name could pass for one with hyphens, which a proxy has checked.
        if "_" in name:
            continue
        key = name.upper().replace("-", "_")
        key = key if key in ("CONTENT_TYPE", "CONTENT_LENGTH") else f"HTTP_{key}"
        text = value.decode("latin-1")
        separator = "; " if name == "cookie" else ", "
        variables[key] = f"{variables[key]}{separator}{text}" if key in variables else text
    return variables | {
        "REQUEST_METHOD": exchange.method,
        "SCRIPT_NAME": "",
        "PATH_INFO": unquote_to_bytes(exchange.path).decode("latin-1"),
        "QUERY_STRING": exchange.query.encode().decode("latin-1"),
        "SERVER_NAME": host,
        "SERVER_PORT": str(port),
        "SERVER_PROTOCOL": "HTTP/1.1",
        "REMOTE_ADDR": exchange.client,
        "HTTP_HOST": exchange.authority,
        "wsgi.version": (1, 0),
        "wsgi.url_scheme": exchange.scheme,
        "wsgi.input": io.BufferedReader(exchange.body),
        "wsgi.input_terminated": True,
        "wsgi.errors": sys.stderr,
        "wsgi.multithread": False,
        "wsgi.multiprocess": False,
        "wsgi.run_once": False,
    }


class Response:
    """Its head waits for the first bytes of the body, since the application may still replace it."""

    def __init__(self, exchange: Exchange) -> None:
        self.exchange = exchange
        self.head: tuple[str, list[tuple[str, str]]] | None = None

    def start(
        self, status: str, headers: list[tuple[str, str]], exc_info: Any = None
    ) -> Callable[[bytes], None]:
        if exc_info and self.exchange.response is not None:
            raise exc_info[1].with_traceback(exc_info[2])
        if not exc_info and self.head is not None:
            raise RuntimeError("start_response was called twice")
        self.head = status, headers
        return self.write

    def write(self, data: bytes) -> None:
        if self.head is None:
            raise RuntimeError("the application has not called start_response")
        if self.exchange.response is None:
            status, headers = self.head
            encoded = [(name, value.encode("latin-1")) for name, value in headers]
            self.exchange.begin(int(status.split()[0]), encoded)
        self.exchange.write(data)


def serve(application: WSGIApplication, exchange: Exchange) -> None:
    response = Response(exchange)
    pieces = application(environment(exchange), response.start)
    try:
        for piece in filter(None, pieces):
            response.write(piece)
        response.write(b"")
        exchange.is_complete = True
    finally:
        if close := getattr(pieces, "close", None):
            close()
