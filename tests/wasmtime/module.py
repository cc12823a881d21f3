"""Runs a module with `main` in plain Wasmtime: module.py MODULE ROOT PORT.

It takes Wasmtime 16, since the present release cannot give a socket to a module of preview 1.
"""

import struct
import sys

import wasmtime
from wasmtime import _ffi

LISTENER = 3
ROOT = 4
EBADF = 8

# Wasmtime answers EBADF for the listener, at which programs stop looking for directories.
PRESTATS = {LISTENER: struct.pack("<II", 1, 0), ROOT: struct.pack("<II", 0, len("/"))}


def prestat(caller: wasmtime.Caller, descriptor: int, address: int) -> int:
    if descriptor not in PRESTATS:
        return EBADF
    memory = caller["memory"]
    assert isinstance(memory, wasmtime.Memory)
    memory.write(caller, PRESTATS[descriptor], address)
    return 0


def main(path: str, root: str, port: str) -> None:
    store = wasmtime.Store()
    module = wasmtime.Module.from_file(store.engine, path)
    config = wasmtime.WasiConfig()
    config.argv = ["program"]
    config.inherit_stdout()
    config.inherit_stderr()
    # The listener takes the place of the first.
    config.preopen_dir(root, "/")
    config.preopen_dir(root, "/")
    if not _ffi.wasi_config_preopen_socket(config._ptr, LISTENER, f"127.0.0.1:{port}".encode()):
        sys.exit(f"cannot listen at port {port}")
    store.set_wasi(config)

    linker = wasmtime.Linker(store.engine)
    linker.allow_shadowing = True
    linker.define_wasi()
    word = wasmtime.ValType.i32()
    signature = wasmtime.FuncType([word, word], [word])
    linker.define_func(
        "wasi_snapshot_preview1", "fd_prestat_get", signature, prestat, access_caller=True
    )
    start = linker.instantiate(store, module).exports(store)["_start"]
    assert isinstance(start, wasmtime.Func)
    start(store)


if __name__ == "__main__":
    main(*sys.argv[1:])
