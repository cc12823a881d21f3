"""The handler that serves a WSGI or ASGI application from the scratch files of a service.

This is imported when the module is built. The application is imported when the service starts.
"""

import importlib
import os
import random
import sys
import traceback
from collections.abc import Callable
from typing import Any

from wit.exports.onefold import service_v1
from wit.exports.wasi import http_v0_2
from wit.imports.wasi.http_v0_2.types import IncomingRequest, ResponseOutparam

from . import asgi, library, threads, wsgi
from .exchange import Exchange

DEFAULT_APPLICATION = "app:app"
SEARCH_PATH = ["/", "/packages"]

library.embed()
threads.replace()

serve: Callable[[Exchange], None]


def load(name: str) -> Any:
    """Takes `MODULE`, `MODULE:VARIABLE` or `MODULE:FUNCTION()`, as gunicorn does."""
    module, _, variable = name.partition(":")
    found = getattr(importlib.import_module(module), variable.removesuffix("()") or "application")
    return found() if variable.endswith("()") else found


def start() -> Callable[[Exchange], None]:
    if len(sys.argv) > 2:
        raise ValueError(f"name one application, such as {DEFAULT_APPLICATION}, after --")
    random.seed()
    # Bytecode would count as the program's own files, and outlast the sources that it is of.
    sys.dont_write_bytecode = True
    sys.path[:] = SEARCH_PATH
    sys.path_importer_cache.clear()
    application = load(sys.argv[1] if len(sys.argv) > 1 else DEFAULT_APPLICATION)
    if asgi.is_asgi(application):
        return asgi.Server(application).serve
    if not callable(application):
        raise TypeError(f"{application!r} is neither a WSGI nor an ASGI application")
    return lambda exchange: wsgi.serve(application, exchange)


def flush_log() -> None:
    sys.stdout.flush()
    sys.stderr.flush()


@service_v1.startup.guest
class Startup(service_v1.Startup):
    def start(self) -> None:
        global serve
        try:
            serve = start()
        except BaseException:
            traceback.print_exc()
            flush_log()
            os._exit(1)
        flush_log()


@http_v0_2.incoming_handler.guest
class IncomingHandler(http_v0_2.IncomingHandler):
    def handle(self, request: IncomingRequest, response_out: ResponseOutparam) -> None:
        with request, Exchange(request, response_out) as exchange:
            serve(exchange)
        flush_log()
