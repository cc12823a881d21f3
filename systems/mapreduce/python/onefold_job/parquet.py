"""Parquet for map_batches. The job's pyarrow decodes and encodes it, and the node moves bytes."""

from __future__ import annotations

import io
import tempfile
from collections.abc import Iterable, Iterator
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq

from . import lines, pipe
from .errors import JobError
from .selection import Selection
from .tables import SchemaCheck, announce, documents

TABLE_BYTES = 32 << 20
BATCH_ROWS = 4096
# What a column takes beside its values, which counts when reduce yields a table for each key.
COLUMN_BYTES = 1024
ROW_GROUP_BYTES = 64 << 20
FOLDERS_MAX = 10_000
# Older releases of pyarrow cannot verify pages.
CAN_VERIFY = "page_checksum_verification" in pq.ParquetFile.__init__.__code__.co_varnames
CHECKED = {"page_checksum_verification": True} if CAN_VERIFY else {}


class NodeFile(io.RawIOBase):
    """The current input file, of which the node sends the ranges that are asked for."""

    def __init__(self, node: pipe.Pipe, size: int) -> None:
        self._node = node
        self._size = size
        self._offset = 0

    def readable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = 0) -> int:
        self._offset = offset + (0, self._offset, self._size)[whence]
        return self._offset

    def read_buffer(self, size: int) -> pa.Buffer:
        size = max(0, min(size, self._size - self._offset))
        buffer = pa.allocate_buffer(size)
        if not size:
            return buffer
        self._node.send_json(pipe.READ, [self._offset, self._offset + size])
        if self._node.source.readinto(buffer) != size:
            raise EOFError("the node has stopped sending the input")
        self._offset += size
        return buffer

    def read(self, size: int = -1) -> bytes:
        return bytes(self.read_buffer(self._size if size < 0 else size))


def read(
    node: pipe.Pipe, about: dict[str, Any], wanted: str | None, planned: dict[str, Any]
) -> Iterator[pa.Table]:
    """The row groups that begin in one range of a file, with the `planned` columns first."""
    path = about["local_path"]
    source = pa.OSFile(path) if path else pa.PythonFile(NodeFile(node, about["size"]), "r")
    try:
        # Each range from the node costs a round trip, so neighbouring columns are read together.
        file = pq.ParquetFile(source, pre_buffer=not path, **CHECKED)
    except pa.ArrowInvalid as error:
        raise JobError(f"{error} If it is not Parquet, give its --input-format.") from None
    selection = Selection(file.schema_arrow, about["folders"], wanted, planned)
    decoded = selection.decoded
    for index in range(file.num_row_groups):
        group = file.metadata.row_group(index)
        if not group.num_rows:
            continue
        start = min(max(group.column(0).data_page_offset, 0), about["size"] - 1)
        if not about["start"] <= start < about["end"]:
            continue
        _check_int96(source, file, index, decoded)
        for table in _tables(file, index, decoded):
            yield selection.table_of(table)


def _check_int96(source: pa.NativeFile, file: pq.ParquetFile, index: int, names: list[str]) -> None:
    """pyarrow reads Spark's timestamps as nanoseconds, and wraps the years that those lack."""
    leaves = map(file.schema.column, range(file.metadata.num_columns))
    paths = [leaf.path for leaf in leaves if leaf.physical_type == "INT96"]
    if not paths:
        return
    coarse = pq.ParquetFile(source, metadata=file.metadata, coerce_int96_timestamp_unit="ms")
    for name in names:
        own = [path for path in paths if f"{path}.".startswith(f"{name}.")]
        for batch in coarse.iter_batches(BATCH_ROWS, [index], own, False) if own else ():
            if not _fits_nanoseconds(batch.column(0)):
                raise JobError(
                    f"the column {name} has a time outside the years 1678 to 2261;"
                    " with --union-by-name it is read in microseconds"
                )


def _fits_nanoseconds(times: pa.Array) -> bool:
    if pa.types.is_struct(times.type):
        return all(map(_fits_nanoseconds, times.flatten()))
    if times.type.num_fields:
        return _fits_nanoseconds(times.values)
    try:
        times.cast(pa.timestamp("ns"))
    except pa.ArrowInvalid:
        return False
    return True


def _tables(file: pq.ParquetFile, index: int, names: list[str]) -> Iterator[pa.Table]:
    """One row group, in tables of about `TABLE_BYTES`."""
    group = file.metadata.row_group(index)
    row_bytes = max(group.total_byte_size // group.num_rows, 8 * group.num_columns)
    rows = max(1, TABLE_BYTES // row_bytes)
    # The stored size does not tell how much the texts of a dictionary take.
    chunks = map(group.column, range(group.num_columns))
    if not any(
        chunk.has_dictionary_page and "BYTE_ARRAY" in chunk.physical_type for chunk in chunks
    ):
        for batch in file.iter_batches(rows, [index], names, use_threads=False):
            yield pa.Table.from_batches([batch])
        return
    held: list[pa.RecordBatch] = []
    size = 0
    for batch in file.iter_batches(min(rows, BATCH_ROWS), [index], names, use_threads=False):
        batch_bytes = batch.nbytes
        step = max(1, batch.num_rows * TABLE_BYTES // max(batch_bytes, 1))
        for start in range(0, batch.num_rows, step):
            piece_bytes = min(batch_bytes, TABLE_BYTES)
            if held and size + piece_bytes > TABLE_BYTES:
                yield pa.Table.from_batches(held).combine_chunks()
                held = []
                size = 0
            held.append(batch.slice(start, step))
            size += piece_bytes
    if held:
        yield pa.Table.from_batches(held).combine_chunks()


class NodeOutput(io.RawIOBase):
    """The output file that was begun last."""

    def __init__(self, node: pipe.Pipe) -> None:
        self.frames = pipe.Frames(node, pipe.WRITE)

    def writable(self) -> bool:
        return True

    def write(self, data: Any) -> int:
        self.frames.write(bytes(data))
        return len(data)


class Writer:
    """Writes the tables of a task to one file, or to one in each partition."""

    def __init__(self, node: pipe.Pipe, folders: list[str], codec: str) -> None:
        self._node = node
        self._folders = folders
        self._codec = codec
        self.rows = 0

    def write(self, tables: Iterable[pa.Table]) -> None:
        if not self._folders:
            self._write_file((), self._checked(tables))
            return
        # The node takes one file at a time, so the rows wait here.
        offsets: dict[tuple[str, ...], list[int]] = {}
        with tempfile.TemporaryFile() as spool:
            for table in self._checked(tables):
                for folder, rows in self._partitions(table):
                    offsets.setdefault(folder, []).append(spool.tell())
                    if len(offsets) > FOLDERS_MAX:
                        raise JobError(
                            f"a task writes to more than {FOLDERS_MAX} folders; give"
                            " --partition-by columns with fewer values"
                        )
                    with pa.ipc.new_stream(spool, rows.schema) as stream:
                        stream.write_table(rows)

            def spooled(offset: int) -> pa.Table:
                spool.seek(offset)
                return pa.ipc.open_stream(spool).read_all()

            for folder, starts in offsets.items():
                self._write_file(folder, map(spooled, starts))

    def _checked(self, tables: Iterable[pa.Table]) -> Iterator[pa.Table]:
        check = SchemaCheck()
        first = None
        without_rows = None
        for table in tables:
            if not check.admits(table):
                without_rows = table
                continue
            if not self.rows:
                announce(self._node, table)
            self.rows += table.num_rows
            # Without metadata and "not null", in which batches may differ.
            table = pa.table(table.columns, names=table.column_names)
            first = first or table.schema
            yield table if table.schema == first else table.cast(first)
        if not self.rows and without_rows is not None and without_rows.num_columns:
            file = pa.BufferOutputStream()
            pq.write_table(without_rows, file)
            self._node.send(pipe.NO_ROWS, file.getvalue().to_pybytes())

    def _partitions(self, table: pa.Table) -> Iterator[tuple[tuple[str, ...], pa.Table]]:
        if not set(self._folders) < set(table.column_names):
            raise JobError(
                "--partition-by must name some, and not all, of the columns that the job"
                f" returns: {', '.join(table.column_names)}"
            )
        numbers = pa.array(range(table.num_rows))
        # The column of no folder begins with an underscore.
        keys = table.select(self._folders).unify_dictionaries().append_column("_row", numbers)
        groups = keys.group_by(self._folders, use_threads=False).aggregate([("_row", "list")])
        rest = table.drop_columns(self._folders)
        for key, rows in zip(documents(groups.select(self._folders)), groups["_row_list"]):
            yield tuple(lines.text(value) or "" for value in key.values()), rest.take(rows.values)

    def _write_file(self, folder: tuple[str, ...], tables: Iterable[pa.Table]) -> None:
        output = NodeOutput(self._node)
        writer = None
        for group in _row_groups(tables):
            if writer is None:
                self._node.send_json(pipe.BEGIN_FILE, folder)
                bounded = _leaves_without_nan(group.schema)
                writer = pq.ParquetWriter(
                    output, group.schema, compression=self._codec, write_statistics=bounded
                )
            writer.write_table(group)
        if writer is not None:
            writer.close()
            output.frames.flush()


def _leaves_without_nan(schema: pa.Schema) -> list[str]:
    """The others get no bounds: pyarrow leaves NaN out of them, and DuckDB would skip its rows."""
    empty = pa.BufferOutputStream()
    pq.write_metadata(schema, empty)
    stored = pq.read_metadata(pa.BufferReader(empty.getvalue())).schema
    leaves = map(stored.column, range(len(stored)))
    return [
        leaf.path
        for leaf in leaves
        if leaf.physical_type not in ("FLOAT", "DOUBLE") and leaf.logical_type.type != "FLOAT16"
    ]


def _row_groups(tables: Iterable[pa.Table]) -> Iterator[pa.Table]:
    held = []
    size = 0
    for table in tables:
        held.append(_copied(table))
        size += held[-1].nbytes + table.num_columns * COLUMN_BYTES
        if size >= ROW_GROUP_BYTES:
            yield pa.concat_tables(held)
            held = []
            size = 0
    if held:
        yield pa.concat_tables(held)


def _copied(table: pa.Table) -> pa.Table:
    """A table as it is now. It may share the memory of an array that the job fills again."""
    buffer = pa.BufferOutputStream()
    with pa.ipc.new_stream(buffer, table.schema) as stream:
        stream.write_table(table)
    return pa.ipc.open_stream(buffer.getvalue()).read_all()
