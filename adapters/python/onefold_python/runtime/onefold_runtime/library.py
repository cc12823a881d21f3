"""Keeps Python's standard library in the module, since its files exist only while that is built."""

import hashlib
import hmac
import importlib
import sys
import time
import zlib
from collections.abc import Sequence
from importlib.abc import MetaPathFinder, SourceLoader
from importlib.machinery import ModuleSpec
from importlib.util import spec_from_loader
from pathlib import Path
from types import ModuleType

from . import passwords, waiting

# Frameworks import these, and a service starts sooner if it need not compile them.
PRELOADED = """argparse ast base64 calendar contextvars csv dataclasses datetime decimal difflib
email.message email.parser email.utils encodings.idna gettext html http.client http.cookies
http.server importlib.metadata importlib.resources inspect json logging mimetypes pathlib pickle
pkgutil platform pprint secrets shutil socket string tempfile textwrap typing urllib.request uuid
zipfile""".split()

LEFT_OUT = {"idlelib", "site-packages", "test", "tkinter", "turtledemo"}


class EmbeddedLibrary(MetaPathFinder, SourceLoader):  # type: ignore[misc]
    def __init__(self, top: Path) -> None:
        self.paths: dict[str, str] = {}
        self.sources: dict[str, bytes] = {}
        for path in top.rglob("*.py"):
            parts = path.relative_to(top).with_suffix("").parts
            if parts[0] not in LEFT_OUT:
                self.paths[".".join(parts).removesuffix(".__init__")] = str(path)
                self.sources[str(path)] = zlib.compress(path.read_bytes(), 1)

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if fullname not in self.paths:
            return None
        # The stubs still ask for `load_module`, which Python no longer has.
        return spec_from_loader(fullname, self)  # type: ignore[arg-type]

    def get_filename(self, fullname: str) -> str:
        return self.paths[fullname]

    def get_data(self, path: str) -> bytes:
        if path not in self.sources:
            raise FileNotFoundError(path)
        return zlib.decompress(self.sources[path])


class MissingSsl(ModuleType):
    """Stands for `ssl`, which needs OpenSSL. Packages such as anyio import it without using it."""

    def __getattr__(self, name: str) -> type:
        if not name[0].isupper():
            raise AttributeError(f"ssl.{name} needs OpenSSL, which this Python lacks")

        def refuse(*_arguments: object, **_options: object) -> None:
            raise NotImplementedError(f"ssl.{name} needs OpenSSL, which this Python lacks")

        made = type(name, (OSError,), {"__init__": refuse})
        setattr(self, name, made)
        return made


def embed() -> None:
    time.sleep = waiting.sleep  # type: ignore[assignment]
    for name in PRELOADED:
        importlib.import_module(name)
    # Behind the finder of files, so that a module of the application wins, as on any machine.
    sys.meta_path.append(EmbeddedLibrary(Path(hmac.__file__).parent))
    sys.modules["ssl"] = MissingSsl("ssl")
    vars(hashlib).update(pbkdf2_hmac=passwords.pbkdf2_hmac, scrypt=passwords.scrypt)
