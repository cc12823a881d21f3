"""Runs a component in plain Wasmtime: component.py COMPONENT ROOT PORT.

One instance of a handler gets all requests. Wasmtime's package cannot make an incoming request,
so the heads of messages are kept here. Streams, clocks, files and sockets are Wasmtime's own.
"""

import functools
import http.server
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

from wasmtime import Store, StoreContext, WasiConfig, _ffi
from wasmtime import component as model

Headers = list[tuple[str, bytes]]

RESOURCES = """fields incoming-request incoming-body future-trailers outgoing-response outgoing-body
response-outparam outgoing-request request-options incoming-response future-incoming-response""".split()

# The answers to the calls that an adapter makes to its node. No client leaves, and no work fails.
NODE_ANSWERS = {"request-state": "open", "set-background-task": None, "failed-background-task": 0}


def new(resource: str) -> model.ResourceHost:
    """A request has at most one resource of each type and use, so none needs an identity."""
    return model.ResourceHost.own(0, RESOURCES.index(resource))


def export(store: Store, instance: model.Instance, *names: str) -> Callable[..., Any]:
    index = None
    for name in names:
        index = instance.get_export_index(store, name, index)
    assert index is not None, names
    function = instance.get_func(store, index)
    assert function is not None, names
    return functools.partial(function, store)


class Exchange(http.server.BaseHTTPRequestHandler):
    """One request. The connection ends with its answer."""

    server: Server

    def do_GET(self) -> None:
        server = self.server
        length = int(self.headers.get("content-length", 0))
        (server.root / ".request").write_bytes(self.rfile.read(length))
        self.input = server.open_input()
        self.output = server.open_output()
        self.status = 200
        self.answer_headers: Headers = []
        server.exchange = self
        server.call_handler(new("incoming-request"), new("response-outparam"))
        self.send_response_only(self.status)
        for name, value in self.answer_headers:
            self.send_header(name, value.decode())
        self.end_headers()
        self.wfile.write(server.written.read())

    do_POST = do_GET

    def call(self, name: str, *arguments: Any) -> object:
        """A function of wasi:http/types."""
        if name == "outgoing-response.set-status-code":
            self.status = arguments[1]
        if name == "fields.from-list":
            self.answer_headers = arguments[0]
        return {
            "fields": new("fields"),
            "fields.from-list": new("fields"),
            "fields.entries": [(key, value.encode()) for key, value in self.headers.items()],
            "incoming-request.method": model.Variant(self.command.lower()),
            "incoming-request.scheme": model.Variant("HTTP"),
            "incoming-request.authority": self.headers["host"],
            "incoming-request.path-with-query": self.path,
            "incoming-request.headers": new("fields"),
            "incoming-request.consume": new("incoming-body"),
            "incoming-body.stream": self.input,
            "incoming-body.finish": new("future-trailers"),
            "outgoing-response": new("outgoing-response"),
            "outgoing-response.set-status-code": model.Variant("ok"),
            "outgoing-response.body": new("outgoing-body"),
            "outgoing-body.write": self.output,
            "outgoing-body.finish": None,
            "response-outparam.set": None,
        }[name]


class Server(http.server.HTTPServer):
    exchange: Exchange

    def __init__(
        self, store: Store, linker: model.Linker, component: model.Component, root: Path, port: int
    ) -> None:
        super().__init__(("127.0.0.1", port), Exchange)
        self.root = root
        self.written = (root / ".answers").open("rb")
        path = str(Path(__file__).with_name("streams.wat"))
        streams = linker.instantiate(store, model.Component.from_file(store.engine, path))
        self.open_input = export(store, streams, "input")
        self.open_output = export(store, streams, "output")
        for name, imported in component.type.imports(store.engine).items():
            if name.startswith(("wasi:http/", "onefold:service/")):
                assert isinstance(imported, model.ComponentInstanceType)
                with linker.root() as top, top.add_instance(name) as interface:
                    self.define(interface, list(imported.exports(store.engine)))
        instance = linker.instantiate(store, component)
        self.call_handler = export(store, instance, "wasi:http/incoming-handler@0.2.0", "handle")

    def define(self, interface: model.LinkerInstance, names: list[str]) -> None:
        for name in names:
            if name in RESOURCES:
                kind = model.ResourceType.host(RESOURCES.index(name))
                interface.add_resource(name, kind, lambda _store, _resource: None)
            elif name in NODE_ANSWERS:
                interface.add_func(name, lambda *_, answer=NODE_ANSWERS[name]: answer)
            elif name.startswith("[") or name in ("handle", "http-error-code"):
                interface.add_func(name, functools.partial(self.call, name.rpartition("]")[2]))

    def call(self, name: str, store: StoreContext, *arguments: Any) -> object:
        for argument in arguments:
            if isinstance(argument, model.ResourceAny):
                argument.to_host(store)
        return self.exchange.call(name, *arguments)


def main(path: str, root: str, port: str) -> None:
    store = Store()
    component = model.Component.from_file(store.engine, path)
    linker = model.Linker(store.engine)
    linker.add_wasip2()
    config = WasiConfig()
    config.argv = ["program", f"127.0.0.1:{port}"]
    config.preopen_dir(root, "/")
    config.inherit_stderr()
    if any(name.startswith("wasi:http/") for name in component.type.exports(store.engine)):
        config.stdout_file = f"{root}/.answers"
        store.set_wasi(config)
        Server(store, linker, component, Path(root), int(port)).serve_forever()
    else:
        config.inherit_stdout()
        _ffi.wasi_config_inherit_network(config.ptr())
        store.set_wasi(config)
        export(store, linker.instantiate(store, component), "wasi:cli/run@0.2.0", "run")()


if __name__ == "__main__":
    main(*sys.argv[1:])
