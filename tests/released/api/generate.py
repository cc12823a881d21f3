"""Writes a Rust program that compiles for as long as the API of a release is kept.

    python3 tests/released/api/generate.py VERSION FOLDER

FOLDER holds the JSON that `rustdoc.sh` writes for that release. Each line of the program uses one
item as strictly as a program can, and is named after it, so that the compiler's error says what
broke. `VERSION/left-out.txt` names the lines that are not written, each with the reason. Lines
that the program of another release has are not repeated.
"""

import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from functools import partial
from pathlib import Path

from rustdoc import IMPORTS, Crates, Item, Json, Unnameable, Writer, angled

AUTO_TRAITS = ("Send", "Sync", "Unpin")
# Implemented by the compiler's own derives, and not nameable on stable Rust.
UNSTABLE_TRAITS = ("StructuralPartialEq", "TrivialClone")
NO_GENERICS: Json = {"params": [], "where_predicates": []}


@dataclass(frozen=True)
class Program:
    """One generated file."""

    file: str
    # The modules that are promised: what the program calls each, and its real path.
    roots: dict[str, str]
    # Whether types of other modules that signatures return are followed.
    is_transitive: bool = True


def modules(prefix: str, *names: str) -> dict[str, str]:
    return {name: f"{prefix}{name}" for name in names}


PARTS = ("admin", "files", "kv", "mapreduce", "types")
PROGRAMS = {
    # Its client exported nothing but itself, so that programs named the other crates.
    "0.1.0": [Program("crates.rs", modules("onefold_", "client", *PARTS), is_transitive=False)],
    "0.2.0": [
        Program("client.rs", modules("onefold_client::", *PARTS) | modules("onefold_", "client")),
        Program("service.rs", modules("onefold_", "service")),
    ],
    "0.3.0": [
        Program("client.rs", modules("onefold_client::", *PARTS) | modules("onefold_", "client")),
        Program("service.rs", modules("onefold_", "service")),
        Program("job.rs", modules("onefold_", "job")),
    ],
    "0.4.0": [
        Program("client.rs", modules("onefold_client::", *PARTS) | modules("onefold_", "client")),
    ],
}


def where(predicates: list[str]) -> str:
    return f" where {', '.join(predicates)}" if predicates else ""


def identifier(label: str) -> str:
    return "".join(it if it.isalnum() else "_" for it in label.replace("::", "_"))


class Generator:
    def __init__(self, crates: Crates, program: Program, left_out: list[str]) -> None:
        self.crates, self.program, self.left_out = crates, program, left_out
        self.unused = set(left_out)
        everything = crates.paths({name: crates.root(name) for name in sorted(crates.json)})
        roots = {
            name: everything.get(path) or crates.root(path) for name, path in program.roots.items()
        }
        self.paths = crates.paths(roots)
        self.names: dict[Item, str] = {}
        for path, item in [*self.paths.items(), *self.by_preference(everything)]:
            if item is not None:
                self.names.setdefault(item, path)
        self.promised = {item for item in self.paths.values() if item is not None}
        # The items to be written; grows while signatures are read.
        self.queue = sorted(self.promised, key=self.names.__getitem__)

    @staticmethod
    def by_preference(paths: dict[str, Item | None]) -> list[tuple[str, Item | None]]:
        """Paths in the crate that defines an item come before those of its re-exports."""
        return sorted(paths.items(), key=lambda it: not (it[1] and it[0].startswith(it[1].crate)))

    def lines(self) -> Iterator[str]:
        for path, item in self.paths.items():
            is_used_below = item and self.names[item] == path and item.kind != "macro"
            if (not is_used_below or self.is_left_out(path)) and not self.is_left_out(
                f"use {path}"
            ):
                yield f"use {path} as _;"
        for item in self.queue:
            for label, write in self.uses(item):
                if self.is_left_out(label):
                    continue
                writer = Writer(self.crates, item.crate, self.names)
                try:
                    line = write(writer, identifier(label))
                except Unnameable as type:
                    print(f"{label} has a private type: {type}", file=sys.stderr)
                    continue
                if line:
                    yield line
                if self.program.is_transitive:
                    self.queue += [
                        it for it in dict.fromkeys(writer.mentioned) if it not in self.queue
                    ]

    def is_left_out(self, label: str) -> bool:
        matching = [it for it in self.left_out if fnmatchcase(label, it)]
        self.unused.difference_update(matching)
        return bool(matching)

    def uses(self, item: Item) -> Iterator[tuple[str, Callable[[Writer, str], str]]]:
        """What a program can do with an item, each with a label."""
        path = self.names[item]
        if item.kind == "function":
            yield path, partial(self.call, item, path, NO_GENERICS, None)
        elif item.kind in ("constant", "static"):
            yield path, partial(self.constant, item, path)
        elif item.kind == "type_alias":
            yield path, partial(self.alias, item)
        elif item.kind == "trait":
            yield from self.trait_uses(item)
        elif item.kind in ("struct", "enum"):
            yield path, partial(self.struct if item.kind == "struct" else self.enum, item)
            yield from self.impl_uses(item)

    def impl_uses(self, item: Item) -> Iterator[tuple[str, Callable[[Writer, str], str]]]:
        path, traits = self.names[item], []
        for block in self.crates.items(item.crate, item.inner["impls"]):
            if block.inner["trait"]:
                traits.append(block)
                continue
            for member in self.crates.items(item.crate, block.inner["items"]):
                label = f"{path}::{member.name}"
                if member.kind == "function":
                    # A program reaches other types through values only.
                    if item in self.promised or has_receiver(member):
                        generics, owner = block.inner["generics"], block.inner["for"]
                        yield label, partial(self.call, member, label, generics, owner)
                elif item in self.promised:
                    yield label, partial(self.constant, member, label)
        yield f"{path}::traits", partial(self.traits, item, traits)

    def trait_uses(self, item: Item) -> Iterator[tuple[str, Callable[[Writer, str], str]]]:
        path, members = self.names[item], self.crates.items(item.crate, item.inner["items"])
        yield path, partial(self.supertraits, item)
        if item in self.promised:
            required = [it for it in members if is_required(it)]
            yield f"{path}::impl", partial(self.implement, item, required)
            if required != members:
                yield f"{path}::impl_all", partial(self.implement, item, members)
        else:
            for member in filter(has_receiver, members):
                yield f"{path}::{member.name}", partial(self.trait_call, item, member)

    def own_type(self, item: Item, writer: Writer) -> tuple[str, str, str]:
        """The parameters of an item, its type with them, and its `where`."""
        generics = item.inner["generics"]
        own = self.names[item] + angled(it["name"] for it in generics["params"])
        writer.replaced.setdefault("Self", own)
        parameters, predicates = writer.generics(generics)
        return angled(parameters), own, where(predicates)

    def constant(self, item: Item, path: str, writer: Writer, name: str) -> str:
        writer.replaced["Self"] = path.rpartition("::")[0]
        return f"const {name}: {writer.type(item.inner['type'])} = {path};"

    def alias(self, item: Item, writer: Writer, name: str) -> str:
        parameters, own, _ = self.own_type(item, writer)
        target = writer.type(item.inner["type"])
        return f"fn {name}{parameters}(it: PhantomData<{own}>) -> PhantomData<{target}> {{ it }}"

    def fields(self, item: Item, writer: Writer) -> tuple[dict[str, str], bool]:
        """The public fields of a struct or variant with their types, and whether these are all."""
        kind = item.inner["kind"]
        if isinstance(kind, str):
            return {}, True
        ((shape, inner),) = kind.items()
        ids = inner if shape == "tuple" else inner["fields"]
        is_whole = None not in ids if shape == "tuple" else not inner["has_stripped_fields"]
        fields = self.crates.items(item.crate, ids)
        return {it.name: writer.type(it.inner) for it in fields}, is_whole

    def literal(self, item: Item, path: str, fields: dict[str, str]) -> str:
        """A literal or pattern whose variables are called like the fields."""
        if isinstance(item.inner["kind"], str):
            return path
        if "tuple" in item.inner["kind"]:
            rest = [] if item.is_exhaustive else [".."]
            return f"{path}({', '.join([*map(variable, fields), *rest])})"
        return f"{path} {{ {', '.join([*fields] if item.is_exhaustive else [*fields, '..'])} }}"

    def struct(self, item: Item, writer: Writer, name: str) -> str:
        parameters, own, bounds = self.own_type(item, writer)
        fields, is_whole = self.fields(item, writer)
        if is_whole and item.is_exhaustive and not self.is_left_out(f"{self.names[item]}::literal"):
            inputs = ", ".join(f"{variable(field)}: {type}" for field, type in fields.items())
            literal = self.literal(item, self.names[item], fields)
            return f"fn {name}{parameters}({inputs}) -> {own}{bounds} {{ {literal} }}"
        reads = "".join(f"is::<{type}>(&it.{field}); " for field, type in fields.items())
        return f"fn {name}{parameters}(it: {own}){bounds} {{ {reads}}}" if reads else ""

    def enum(self, item: Item, writer: Writer, name: str) -> str:
        parameters, own, bounds = self.own_type(item, writer)
        arms = []
        for variant in self.crates.items(item.crate, item.inner["variants"]):
            fields, _ = self.fields(variant, writer)
            reads = "".join(f"is::<{type}>({variable(it)}); " for it, type in fields.items())
            pattern = self.literal(variant, f"Enum::{variant.name}", fields)
            arms.append(f"{pattern} => {{{reads and ' '}{reads}}}")
        arms += [] if item.is_exhaustive else ["_ => {}"]
        body = f"use {self.names[item]} as Enum; match &it {{ {' '.join(arms)} }}"
        return f"fn {name}{parameters}(it: {own}){bounds} {{ {body} }}"

    def traits(self, item: Item, blocks: list[Item], writer: Writer, name: str) -> str:
        """A `where` without parameters is checked where it is written."""
        bounds: dict[str, list[str]] = {}
        lines: list[str] = []
        for block in blocks:
            impl = block.inner
            trait = impl["trait"]["path"].rpartition("::")[2]
            if impl["blanket_impl"] or impl["is_negative"] or trait in UNSTABLE_TRAITS:
                continue
            if impl["is_synthetic"] and trait not in AUTO_TRAITS:
                continue
            # What an impl mentions is not thereby within a program's reach.
            local = replace(writer, mentioned=[], elided="'static", replaced={})
            all = impl["generics"]["params"]
            is_generic = any("lifetime" not in it["kind"] for it in all)
            if not is_generic:
                local.replaced = {it["name"]: "'static" for it in all}
            try:
                owner = local.replaced["Self"] = local.type(impl["for"])
                bound = self.bound(block, local)
                if bound == "serde::Deserialize<'static>" and "'" not in owner:
                    bound = "DeserializeOwned"
                if is_generic:
                    parameters, predicates = local.generics(impl["generics"])
                    head = f"fn {name}_{len(lines)}{angled(parameters)}(it: {owner})"
                    lines.append(f"{head} -> impl {bound}{where(predicates)} {{ it }}")
                else:
                    bounds.setdefault(owner, []).append(bound)
            except Unnameable:
                continue
        predicates = [f"{owner}: {' + '.join(sorted(all))}" for owner, all in bounds.items()]
        return "\n".join(([f"fn {name}(){where(predicates)} {{}}"] if predicates else []) + lines)

    def bound(self, block: Item, writer: Writer) -> str:
        """The trait of an impl, with its associated types."""
        trait = writer.path(block.inner["trait"])
        members = self.crates.items(block.crate, block.inner["items"])
        types = [it for it in members if it.kind == "assoc_type"]
        equal = ", ".join(f"{it.name} = {writer.type(it.inner['type'])}" for it in types)
        if not equal:
            return trait
        return f"{trait[:-1]}, {equal}>" if trait.endswith(">") else f"{trait}<{equal}>"

    def call(
        self, item: Item, path: str, outer: Json, owner: Json | None, writer: Writer, name: str
    ) -> str:
        """A function with the old signature whose body calls today's."""
        signature, header = item.inner["sig"], item.inner["header"]
        if owner:
            writer.replaced["Self"] = writer.type(owner)
        parameters, predicates = writer.generics(outer, item.inner["generics"])
        inputs = [writer.type(type) for _, type in signature["inputs"]]
        # Only what comes out of a call is within a program's reach.
        writer.mentioned.clear()
        output = writer.type(signature["output"]) if signature["output"] else "()"
        receiver = signature["inputs"][0][1] if has_receiver(item) else {}
        if "borrowed_ref" in receiver and signature["output"]:
            # What a method leaves out is the lifetime of `self`.
            writer.elided = "'s"
            if (
                writer.type(signature["output"]) != output
                and not receiver["borrowed_ref"]["lifetime"]
            ):
                output, inputs[0] = writer.type(signature["output"]), "&'s " + inputs[0][1:]
                parameters.insert(0, "'s")
        variables = "abcdefghijklmnop"[: len(inputs)]
        named = [it for it in item.inner["generics"]["params"] if is_named_type(it)]
        explicit = f"::{angled(it['name'] for it in named)}" if named else ""
        body = f"{path}{explicit}({', '.join(variables)})"
        if header["is_async"]:
            is_generic = any("impl " in it for it in inputs) or named
            body = f"{body}.await" if is_generic else f"sendable({body}).await"
        words = "const " if header["is_const"] else "async " if header["is_async"] else ""
        declared = ", ".join(f"{it}: {type}" for it, type in zip(variables, inputs))
        returns = "" if output == "()" else f" -> {output}"
        head = f"{words}fn {name}{angled(parameters)}({declared}){returns}"
        return f"{head}{where(predicates)} {{ {body} }}"

    def trait_call(self, trait: Item, member: Item, writer: Writer, name: str) -> str:
        writer.replaced["Self"] = "This"
        line = self.call(member, f"This::{member.name}", NO_GENERICS, None, writer, name)
        head, _, rest = line.partition("(")
        this = f"This: {self.names[trait]} + ?Sized"
        return f"{head[:-1]}, {this}>({rest}" if head.endswith(">") else f"{head}<{this}>({rest}"

    def supertraits(self, item: Item, writer: Writer, name: str) -> str:
        """That the trait implies what it did, and makes a trait object if it did."""
        writer.replaced["Self"] = "This"
        _, own, _ = self.own_type(item, writer)
        parameters, _ = writer.generics(item.inner["generics"])
        members = self.crates.items(item.crate, item.inner["items"])
        is_object = item.inner["is_dyn_compatible"]
        is_object = is_object and not any(it.kind == "assoc_type" for it in members)
        inputs = f"it: This, _: &dyn {own}" if is_object else "it: This"
        implied = writer.bounds(item.inner["bounds"]) or "Sized"
        return (
            f"fn {name}{angled([*parameters, f'This: {own}'])}({inputs}) -> impl {implied} {{ it }}"
        )

    def implement(self, item: Item, members: list[Item], writer: Writer, name: str) -> str:
        """An impl for a type that has the old supertraits and no others."""
        writer.replaced["Self"] = "Self"
        _, own, _ = self.own_type(item, writer)
        parameters, predicates = writer.generics(item.inner["generics"])
        if item.inner["bounds"]:
            predicates.append(f"Self: {writer.bounds(item.inner['bounds'])}")
        head = f"impl{angled([*parameters, 'This'])} {own} for {name}<This>{where(predicates)}"
        lines = [f"struct {name}<This>(This);", f"{head} {{"]
        lines += [f"    {self.member(it, writer)}" for it in members]
        return "\n".join([*lines, "}"])

    def member(self, item: Item, writer: Writer) -> str:
        if item.kind == "assoc_type":
            return f"type {item.name} = ();"
        if item.kind == "assoc_const":
            return f"const {item.name}: {writer.type(item.inner['type'])} = panic!();"
        signature = item.inner["sig"]
        parameters, predicates = writer.generics(item.inner["generics"])
        inputs = [
            f"{'self' if name == 'self' else '_'}: {writer.type(type)}"
            for name, type in signature["inputs"]
        ]
        returns = f" -> {writer.type(signature['output'])}" if signature["output"] else ""
        head = f"{'async ' if item.inner['header']['is_async'] else ''}fn {item.name}"
        head += f"{angled(parameters)}({', '.join(inputs)}){returns}"
        body = "async { loop {} }" if returns.startswith(" -> impl Future") else "loop {}"
        return f"{head}{where(predicates)} {{ {body} }}"


def has_receiver(item: Item) -> bool:
    return item.kind == "function" and [it for it, _ in item.inner["sig"]["inputs"][:1]] == ["self"]


def is_required(member: Item) -> bool:
    default = {"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[member.kind]
    return not member.inner[default]


def is_named_type(parameter: Json) -> bool:
    return "type" in parameter["kind"] and not parameter["kind"]["type"]["is_synthetic"]


def variable(field: str) -> str:
    return f"_{field}" if field.isdigit() else field


def preamble(version: str, program: Program, text: str) -> list[str]:
    return [
        f"// Written by generate.py from release {version}. Never edit it: mend what broke it.",
        "#![cfg_attr(rustfmt, rustfmt::skip)]",
        "#![allow(warnings, clippy::all)]",
        *(f"use {path};" for name, path in IMPORTS.items() if name in text),
        *(f"use {path} as {name};" for name, path in program.roots.items()),
        "// A pointer, since a reference to a box would pass for one to its content.",
        "fn is<T: ?Sized>(_: *const T) {}",
        "fn sendable<F: Future + Send>(future: F) -> F { future }",
        "",
    ]


def main() -> None:
    if len(sys.argv) != 3 or sys.argv[1] not in PROGRAMS:
        sys.exit(f"usage: generate.py {'|'.join(PROGRAMS)} FOLDER")
    version, crates = sys.argv[1], Crates(Path(sys.argv[2]))
    folder = Path(__file__).parent / version
    folder.mkdir(exist_ok=True)
    exceptions = folder / "left-out.txt"
    entries = exceptions.read_text().splitlines() if exceptions.exists() else []
    left_out = [it for it in entries if it and not it.startswith("#")]
    unused = set(left_out)
    # The lines of 0.1.0 hold paths in the internal crates, and not those in the client.
    others = [folder.parent / it for it in PROGRAMS if it not in (version, "0.1.0")]
    held_elsewhere = "".join(file.read_text() for it in others for file in it.glob("*.rs"))
    for program in PROGRAMS[version]:
        generator = Generator(crates, program, left_out)
        text = "\n".join(it for it in generator.lines() if f"\n{it}\n" not in held_elsewhere)
        (folder / program.file).write_text("\n".join([*preamble(version, program, text), text, ""]))
        unused &= generator.unused
    if unused:
        sys.exit(f"{exceptions} names what the release does not have: {', '.join(sorted(unused))}")


if __name__ == "__main__":
    main()
