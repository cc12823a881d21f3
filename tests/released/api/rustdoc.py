"""Reads rustdoc's JSON of several crates as one, and writes its types as Rust source."""

import json
from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

Json = dict[str, Any]

# Items of other crates whose public path does not follow the rule of `Crates.foreign`.
FOREIGN_PATHS = {
    "core::sync::atomic": "std::sync::atomic",
    "futures_core::stream": "futures::stream",
    "serde_core::de::DeserializeOwned": "serde::de",
    "serde_core": "serde",
    "std::os::unix::fs": "std::os::unix::fs",
    "tokio_util::sync": "tokio_util::sync",
}

# Written without a path: the prelude, and what every generated file imports.
IN_SCOPE = {
    *("AsRef", "Box", "Clone", "Copy", "Default", "Eq", "Fn", "FnMut", "FnOnce", "From", "Future"),
    *("FromIterator", "Into", "IntoIterator", "Iterator", "Option", "Ord", "PartialEq"),
    *("PartialOrd", "Send", "Sized", "String", "Sync", "TryFrom", "Unpin", "Vec"),
}
IMPORTS = {
    "Arc": "std::sync::Arc",
    "Bytes": "bytes::Bytes",
    "Debug": "std::fmt::Debug",
    "DeserializeOwned": "serde::de::DeserializeOwned",
    "Display": "std::fmt::Display",
    "Duration": "std::time::Duration",
    "Hash": "std::hash::Hash",
    "PhantomData": "std::marker::PhantomData",
    "Pin": "std::pin::Pin",
    "Serialize": "serde::Serialize",
}


class Unnameable(Exception):
    """A signature has a type that no program can write down."""


@dataclass(frozen=True)
class Item:
    crate: str
    id: int
    json: Json = field(compare=False, repr=False)

    @property
    def name(self) -> str:
        return str(self.json["name"])

    @property
    def kind(self) -> str:
        return str(next(iter(self.json["inner"])))

    @property
    def inner(self) -> Any:
        return self.json["inner"][self.kind]

    @property
    def is_exhaustive(self) -> bool:
        return "non_exhaustive" not in self.json["attrs"]


class Crates:
    """The crates of one release. Rustdoc leaves references between crates as paths."""

    def __init__(self, folder: Path) -> None:
        self.json = {path.stem: json.loads(path.read_text()) for path in folder.glob("*.json")}
        self.defined = {
            (*summary["path"], summary["kind"]): self.item(crate, int(id))
            for crate, document in self.json.items()
            for id, summary in document["paths"].items()
            if summary["crate_id"] == 0 and id in document["index"]
        }

    def item(self, crate: str, id: int) -> Item:
        return Item(crate, id, self.json[crate]["index"][str(id)])

    def items(self, crate: str, ids: Iterable[int | None]) -> list[Item]:
        return [self.item(crate, id) for id in ids if id is not None]

    def root(self, crate: str) -> Item:
        return self.item(crate, self.json[crate]["root"])

    def resolve(self, crate: str, id: int) -> Item | None:
        """The item behind a reference, unless it is foreign or private."""
        local = self.json[crate]["index"].get(str(id))
        if local is not None and local["crate_id"] == 0:
            return self.item(crate, id)
        summary = self.json[crate]["paths"].get(str(id))
        return summary and self.defined.get((*summary["path"], summary["kind"])) or None

    def foreign(self, crate: str, id: int) -> str:
        """The public path of an item of another project; rustdoc gives that of its definition."""
        summary = self.json[crate]["paths"].get(str(id))
        if summary is None or summary["path"][0].startswith("onefold"):
            raise Unnameable(summary and "::".join(summary["path"]))
        path: list[str] = summary["path"]
        defined, name = "::".join(path), path[-1]
        is_std = path[0] in ("alloc", "core", "std")
        public = f"std::{path[1]}::{name}" if is_std else f"{path[0]}::{name}"
        for prefix, module in FOREIGN_PATHS.items():
            if f"{defined}::".startswith(f"{prefix}::"):
                public = f"{module}::{name}"
                break
        is_in_scope = (is_std and name in IN_SCOPE) or public == "std::result::Result"
        return name if is_in_scope or IMPORTS.get(name) == public else public

    def members(self, module: Item) -> Iterator[tuple[str, Item | None]]:
        """The public names in a module, each with its item if that is ours."""
        for item in self.items(module.crate, module.inner["items"]):
            if item.kind == "use":
                id = item.inner["id"]
                target = None if id is None else self.resolve(module.crate, id)
                if not item.inner["is_glob"]:
                    yield item.inner["name"], target
                elif target is not None:
                    yield from self.members(target)
                else:
                    raise Unnameable(item.inner["source"])
            elif item.kind not in ("impl", "extern_crate"):
                if item.kind != "module" or not item.inner["is_stripped"]:
                    yield item.name, item

    def paths(self, roots: dict[str, Item]) -> dict[str, Item | None]:
        """Every public path below these modules, the shortest first."""
        found: dict[str, Item | None] = {}
        modules, seen = deque(roots.items()), set(roots.values())
        while modules:
            prefix, module = modules.popleft()
            for name, item in sorted(self.members(module), key=lambda member: member[0]):
                found[f"{prefix}::{name}"] = item
                if item is not None and item.kind == "module" and item not in seen:
                    seen.add(item)
                    modules.append((f"{prefix}::{name}", item))
        return found


@dataclass
class Writer:
    """Writes the types and bounds of one item."""

    crates: Crates
    crate: str
    names: dict[Item, str]
    # What `Self` and other parameters are written as.
    replaced: dict[str, str] = field(default_factory=dict)
    # What a lifetime that was left out is written as.
    elided: str | None = None
    # Our items that were written so far.
    mentioned: list[Item] = field(default_factory=list)

    def lifetime(self, name: str | None) -> str:
        if name in (None, "'_"):
            return self.elided or name or ""
        return self.replaced.get(str(name), str(name))

    def path(self, path: Json) -> str:
        item = self.crates.resolve(self.crate, path["id"])
        if item is None:
            return self.crates.foreign(self.crate, path["id"]) + self.arguments(path["args"])
        if item not in self.names:
            raise Unnameable(item.name)
        self.mentioned.append(item)
        return self.names[item] + self.arguments(path["args"])

    def arguments(self, arguments: Json | None) -> str:
        if not arguments:
            return ""
        if "parenthesized" in arguments:
            return self.call(**arguments["parenthesized"])
        written = [self.argument(it) for it in arguments["angle_bracketed"]["args"]]
        for constraint in arguments["angle_bracketed"]["constraints"]:
            binding = constraint["binding"]
            if "equality" in binding:
                written.append(f"{constraint['name']} = {self.argument(binding['equality'])}")
            else:
                written.append(f"{constraint['name']}: {self.bounds(binding['constraint'])}")
        return angled(written)

    def argument(self, argument: Json) -> str:
        if "lifetime" in argument:
            return self.lifetime(argument["lifetime"])
        return self.type(argument["type"]) if "type" in argument else str(argument["const"]["expr"])

    def call(self, inputs: list[Json], output: Json | None) -> str:
        """The `(A) -> B` of a closure or a function pointer, which has elision of its own."""
        outer, self.elided = self.elided, None
        written = f"({', '.join(map(self.type, inputs))})"
        written += f" -> {self.type(output)}" if output else ""
        self.elided = outer
        return written

    def type(self, type: Json) -> str:
        ((kind, inner),) = type.items()
        if kind == "resolved_path":
            return self.path(inner)
        if kind == "generic":
            return self.replaced.get(inner, str(inner))
        if kind == "primitive":
            return "!" if inner == "never" else str(inner)
        if kind == "tuple":
            return tupled(map(self.type, inner))
        if kind == "slice":
            return f"[{self.type(inner)}]"
        if kind == "array":
            return f"[{self.type(inner['type'])}; {inner['len']}]"
        if kind == "borrowed_ref":
            target = self.type(inner["type"])
            is_sum = " + " in target and target.startswith(("dyn ", "impl "))
            words = [self.lifetime(inner["lifetime"]), "mut" if inner["is_mutable"] else ""]
            return "&" + " ".join(filter(None, [*words, f"({target})" if is_sum else target]))
        if kind == "impl_trait":
            return f"impl {self.bounds(inner)}"
        if kind == "dyn_trait":
            bounds = [self.trait(it) for it in inner["traits"]]
            bounds += [self.lifetime(inner["lifetime"])] if inner["lifetime"] else []
            return f"dyn {' + '.join(bounds)}"
        if kind == "function_pointer":
            return "fn" + self.call(
                [it for _, it in inner["sig"]["inputs"]], inner["sig"]["output"]
            )
        if kind == "qualified_path":
            owner, trait = self.type(inner["self_type"]), inner["trait"]
            owner = f"<{owner} as {self.path(trait)}>" if trait and trait["path"] else owner
            return f"{owner}::{inner['name']}"
        raise ValueError(f"this kind of type is not written yet: {kind}")

    def trait(self, bound: Json) -> str:
        binder = angled(it["name"] for it in bound["generic_params"])
        maybe = "?" if bound.get("modifier") == "maybe" else ""
        return (f"for{binder} " if binder else "") + maybe + self.path(bound["trait"])

    def bounds(self, bounds: list[Json]) -> str:
        written = []
        for bound in bounds:
            if "trait_bound" in bound:
                written.append(self.trait(bound["trait_bound"]))
            elif "outlives" in bound:
                written.append(self.lifetime(bound["outlives"]))
            else:
                written.append(f"use<{', '.join(next(iter(it.values())) for it in bound['use'])}>")
        return " + ".join(written)

    def generics(self, *all: Json) -> tuple[list[str], list[str]]:
        """The parameters, lifetimes first, and the predicates of a `where`."""
        parameters, predicates = [], []
        for parameter in (it for generics in all for it in generics["params"]):
            ((kind, inner),) = parameter["kind"].items()
            if kind == "lifetime":
                bounds = " + ".join(inner["outlives"])
            elif kind == "const":
                bounds = self.type(inner["type"])
            elif inner["is_synthetic"]:
                continue
            else:
                bounds = self.bounds(inner["bounds"])
            name = f"const {parameter['name']}" if kind == "const" else parameter["name"]
            parameters.append(f"{name}: {bounds}" if bounds else name)
        for predicate in (it for generics in all for it in generics["where_predicates"]):
            ((kind, inner),) = predicate.items()
            if kind == "lifetime_predicate":
                predicates.append(f"{inner['lifetime']}: {' + '.join(inner['outlives'])}")
            else:
                predicates.append(f"{self.type(inner['type'])}: {self.bounds(inner['bounds'])}")
        return sorted(parameters, key=lambda it: not it.startswith("'")), predicates


def angled(parts: Iterable[str]) -> str:
    written = ", ".join(parts)
    return f"<{written}>" if written else ""


def tupled(parts: Iterable[str]) -> str:
    written = list(parts)
    return f"({written[0]},)" if len(written) == 1 else f"({', '.join(written)})"
