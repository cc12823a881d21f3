"""python_jobs.py local|cluster [TEST…]: jobs in Python, from the command line to their files."""

import io
import itertools
import json
import os
import subprocess
import sys
import textwrap
import unittest
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from pathlib import Path
from time import sleep

import pyarrow as pa
import pyarrow.parquet as pq

IS_LOCAL = sys.argv.pop(1) == "local"
ROOT = "data" if IS_LOCAL else "/python"
NUMBERS = itertools.count()
SAME_TABLE = "def map_batches(table): return table"
# What the text of a row needs to be read back.
NAMES = {"datetime": sys.modules["datetime"], "Decimal": Decimal, "inf": float("inf")}

AWKWARD = pa.table(
    {
        "id": pa.array([1, 2, 3], pa.int32()),
        "text": ["C:\\temp\tnew\n", "\\N", None],
        "ratio": [3e-7, float("-inf"), None],
        "large": pa.array([2**64 - 1, 0, None], pa.uint64()),
        "price": pa.array([Decimal("-1.50"), Decimal("9" * 30), None], pa.decimal128(38, 2)),
        "day": [date(1, 1, 1), date(2026, 2, 3), None],
        "at": [datetime(1969, 1, 2, 3, 4, 5, 6, UTC), None, None],
        "clock": [time(1, 2, 3, 4), None, None],
        "raw": [b"\xff\0", b"", None],
        "flag": [True, False, None],
        "tags": [["a\\\t", None], [], None],
    }
)


def onefold(*arguments, **options):
    return subprocess.run(["onefold", *arguments], capture_output=True, timeout=300, **options)


def wait_until(holds):
    for _ in range(1200):
        if holds():
            return
        sleep(0.05)
    raise TimeoutError


def new_path():
    return f"{ROOT}/{next(NUMBERS)}"


def put(*files):
    folder = new_path()
    for number, content in enumerate(files):
        if isinstance(content, pa.Table):
            buffer = io.BytesIO()
            pq.write_table(content, buffer, row_group_size=1000)
            content = buffer.getvalue()
        if IS_LOCAL:
            os.makedirs(folder, exist_ok=True)
            Path(folder, str(number)).write_bytes(content)
        else:
            onefold("fs", "put", "-", f"{folder}/{number}", input=content, check=True)
    return folder


def here(folder):
    if IS_LOCAL:
        return Path(folder)
    copy = f"copy-{next(NUMBERS)}"
    onefold("fs", "get", "-r", folder, copy)
    return Path(copy)


def lines(folder, names="part-*"):
    return sorted(b"".join(part.read_bytes() for part in here(folder).rglob(names)).splitlines())


class Case(unittest.TestCase):
    def start(self, source, folder, flags, output):
        Path("job.py").write_text(textwrap.dedent(source))
        flags = [*flags.split(), "-Dmapreduce.map.maxattempts=1", *["--local"] * IS_LOCAL]
        self.done = onefold("mr", "run", "job.py", folder, output, *flags, text=True)

    def job(self, source, folder, flags="", output=None):
        output = output or new_path()
        self.start(source, folder, flags, output)
        self.assertEqual(self.done.returncode, 0, self.done.stderr)
        return output

    def refused(self, said, source, folder, flags=""):
        with self.subTest(said):
            output = new_path()
            self.start(source, folder, flags, output)
            self.assertEqual(self.done.returncode, 1, self.done.stderr)
            self.assertRegex(self.done.stderr, f"(?s){said}")
            self.assertFalse(here(output).exists())


class Quick(Case):
    def test_bad_jobs_leave_one_error_and_no_result(self):
        folder = put(b"1\nx\n")
        reduce = "\ndef reduce(key, values): yield key, 1"
        for said, source in [
            ("has no map", "def mapper(line): pass"),
            ("line 1.*SyntaxError", "def map(line) pass"),
            ("'absent'.*--python-env", "import absent\ndef map(line): pass"),
            ("record '1'.*cannot be sent", "def map(line): yield 1, lambda: 2" + reduce),
            (f"line 1, in map\n.*'x' of {folder}/0: ValueError", "def map(line): yield int(line)"),
            ("ended before", "import os\ndef map(line): os._exit(0)"),
        ]:
            self.refused(said, source, folder)

    def test_rows_keep_their_types_through_the_shuffle(self):
        source = """
            def map(row): yield row["id"], row
            def reduce(key, rows): yield repr(next(rows))
        """
        output = self.job(source, put(AWKWARD), "--input-format parquet --reducers 1")
        found = [eval(line, NAMES) for line in lines(output)]
        self.assertEqual(found, AWKWARD.to_pylist())

    def test_tables_come_out_as_they_went_in(self):
        self.assertEqual(pq.read_table(here(self.job(SAME_TABLE, put(AWKWARD)))), AWKWARD)

    def test_values_within_lists_and_structs_keep_their_types(self):
        rows = AWKWARD.to_struct_array().combine_chunks()
        table = pa.table({"Row Lists": pa.ListArray.from_arrays([0, 3, 3], rows)})
        folder = put(table)
        output = self.job("def map(row): yield repr(row)", folder, "--input-format parquet")
        self.assertCountEqual([eval(line, NAMES) for line in lines(output)], table.to_pylist())
        for flags in ["--columns row_lists", "--union-by-name"]:
            self.assertEqual(pq.read_table(here(self.job(SAME_TABLE, folder, flags))), table)

    def test_the_nodes_batches_keep_json_wide_decimals_and_repeated_keys(self):
        wide = Decimal("1234567890123456789012345678901234567890.12")
        table = pa.table({
            "wide": pa.array([wide, None], pa.decimal256(76, 2)),
            "document": pa.array(['{"a":1}', '{"b":0.5}'], pa.json_()),
            "pairs": pa.array([[(1, "a"), (1, "b")], None], pa.map_(pa.int32(), pa.string())),
        })  # fmt: skip
        folder = put(table)
        found = pq.read_table(here(self.job(SAME_TABLE, folder, "--union-by-name")))
        self.assertEqual(found.to_pylist(), table.to_pylist())
        output = self.job("def map(row): yield repr(row['wide'])", folder, "--input-format parquet")
        self.assertEqual(lines(output), [repr(wide).encode(), b"None"])

    def test_narrower_files_are_widened_and_no_bounds_hide_nan(self):
        narrow = pa.table({"n": pa.array([1], pa.int32()), "x": pa.nulls(1)})
        folder = put(narrow, pa.table({"n": [2, 3], "x": [1.0, float("nan")]}))
        output = here(self.job(SAME_TABLE, folder, "--maps 1"))
        self.assertEqual(pq.read_table(output).schema.types, [pa.int64(), pa.float64()])
        [part] = Path(output).glob("part-*")
        chunk_of = pq.read_metadata(part).row_group(0).column
        self.assertEqual([chunk_of(at).is_stats_set for at in (0, 1)], [True, False])

    def test_durations_of_two_units_become_one_column(self):
        long = timedelta(seconds=90)
        folder = put(*[pa.table({"d": pa.array([long], pa.duration(unit))}) for unit in ("us", "ns")])
        for flags in "--maps 2", "--union-by-name":
            found = pq.read_table(here(self.job(SAME_TABLE, folder, flags)))
            self.assertEqual(found["d"].to_pylist(), [long, long])
        output = self.converted(folder, "--output-format=parquet")
        self.assertEqual(pq.read_table(here(output))["d"].to_pylist(), [long, long])

    def converted(self, folder, *flags):
        output = new_path()
        local = ["--local"] * IS_LOCAL
        done = onefold("mr", "run", *local, "convert", "--input-format=parquet", *flags, folder, output)
        self.assertEqual(done.returncode, 0, done.stderr)
        return output

    def test_durations_within_lists_and_structs_keep_their_meaning(self):
        row = {"laps": [timedelta(seconds=90), None], "best": {"by": [("a", timedelta(1))]}}

        def table(unit):
            by = pa.map_(pa.string(), pa.duration(unit))
            types = {"laps": pa.list_(pa.duration(unit)), "best": pa.struct({"by": by})}
            return pa.Table.from_pylist([row], pa.schema(types))

        output = self.converted(put(table("ms"), table("us")), "--output-format=parquet")
        self.assertEqual(pq.read_table(here(output)).to_pylist(), [row, row])

    def test_batches_are_chosen_and_written_as_convert_does(self):
        columns = [
            pa.array([[("a", 0.1)]], pa.map_(pa.string(), pa.float32())),
            pa.array(['{"a":1}'], pa.json_()),
            [Decimal("1.50")],
            [datetime(2026, 1, 2, tzinfo=UTC)],
            [{"city": "Oslo"}],
            [2],
        ]
        folder = put(pa.table(columns, names=["m", "j", "twin", "at", "home", "twin"]))
        for chosen in [], ["--columns=twin_1,home.city,twin"]:
            flags = ["--output-format=jsonl", *chosen]
            found = lines(self.job(SAME_TABLE, folder, " ".join(flags)))
            self.assertEqual(found, lines(self.converted(folder, *flags)))

    def test_a_column_in_the_place_of_another_is_no_value_for_reduce(self):
        folder = put(pa.table({"k": [1], "v": [10]}), pa.table({"k": [1], "other": [20]}))
        source = SAME_TABLE + "\ndef reduce(key, values): yield key, sum(values)"
        self.refused("not those of the first file", source, folder)

    def test_strings_of_both_widths_are_one_column(self):
        folder = put(*[pa.table({"s": pa.array(["a"], kind)}) for kind in ("string", "large_string")])
        for flags in "--maps 1", "--maps 2":
            found = pq.read_table(here(self.job(SAME_TABLE, folder, flags)))
            self.assertEqual(found["s"].to_pylist(), ["a", "a"])

    def test_a_numeric_partition_is_replaced_however_it_is_spelled(self):
        flags = "--partition-by month --overwrite-partitions"
        table = self.job(SAME_TABLE, put(pa.table({"month": ["01"], "v": ["old"]})), flags)
        self.job(SAME_TABLE, put(pa.table({"month": [1], "v": ["new"]})), flags, table)
        found = pq.read_table(here(table))
        self.assertEqual(found.to_pylist(), [{"v": "new", "month": 1}])

    def test_the_counter_of_the_rounds_is_never_one_too_many(self):
        source = """
            from onefold_job import Step, count, round_number
            def once_more(record):
                for number in range(130): count(f"a{number}")
                count("more", round_number() < 3)
                yield round_number()
            steps = [Step(once_more, repeat_while="more")]
        """
        self.assertEqual(lines(self.job(source, put(b"x\n"))), [b"3"])

    def test_fields_of_structs_come_in_one_order_and_twins_are_numbered(self):
        folder = put(pa.table({"s": [{"x": 1, "y": 2}]}), pa.table({"s": [{"y": 4, "x": 3}, None]}))
        source = "def map_batches(table): return table.append_column('s', table['s'].is_null())"
        self.assertEqual(
            lines(self.job(source, folder, "--output-format jsonl --maps 2")),
            [b'{"s":null,"s_1":true}', b'{"s":{"x":1,"y":2},"s_1":false}', b'{"s":{"x":3,"y":4},"s_1":false}'],
        )

    def test_a_value_is_one_key_however_its_writer_has_marked_it(self):
        def table(text, zone):
            return pa.table({"s": [text], "t": pa.array([0], pa.timestamp("us", zone))})

        source = """
            def map(row): yield (row["s"], row["t"]), 1
            def reduce(key, ones): yield key, sum(ones)
        """
        folder = put(table(b"Oslo", None), table("Oslo", "UTC"))
        found = lines(self.job(source, folder, "--input-format parquet"))
        self.assertEqual(found, [b"Oslo\t1970-01-01T00:00:00+00:00\t2"])

    def test_strings_with_zeros_come_whole(self):
        texts = ["a\0b", None, "", "\0"]
        folder = put(pa.table({"s": texts}))
        output = self.job("def map(row): yield repr(row['s'])", folder, "--input-format parquet")
        self.assertCountEqual(map(eval, lines(output)), texts)

    def test_columns_are_found_in_any_case_and_beside_others(self):
        later = pa.table({"more": ["x"], "V": [20], "K": ["1"]})
        folder = put(pa.table({"k": [1], "v": [10]}), later)
        source = "def map_batches(table): return table.select([0, 1])"
        source += "\ndef reduce(key, values): yield key, sum(values)"
        self.assertEqual(lines(self.job(source, folder, "--maps 2")), [b"1\t30"])

    def test_tables_have_the_columns_of_the_first_file_and_keep_them_without_rows(self):
        folder = put(pa.table({"shop": [1], "sold": [10]}), pa.table({"sold": [20], "shop": [1]}))
        summed = SAME_TABLE + "\ndef reduce(shop, sold): yield shop, sum(sold)"
        self.assertEqual(lines(self.job(summed, folder, "--maps 2")), [b"1\t30"])
        nothing = pq.read_table(here(self.job(SAME_TABLE + "[:0]", folder, "--maps 2")))
        self.assertEqual((nothing.column_names, len(nothing)), (["shop", "sold"], 0))
        folder = put(b'{"a":1}\n', b'{"b":"x","a":0.5}\n')
        found = pq.read_table(here(self.job(SAME_TABLE, folder, "--input-format jsonl")))
        self.assertCountEqual(found.to_pylist(), [{"a": 1.0, "b": None}, {"a": 0.5, "b": "x"}])

    def test_a_table_is_written_as_it_was_when_yielded(self):
        source = """
            import pyarrow as pa
            def map_batches(table):
                memory = bytearray(1)
                for memory[0] in range(3):
                    array = pa.Array.from_buffers(pa.int8(), 1, [None, pa.py_buffer(memory)])
                    yield pa.table({"n": array})
        """
        found = pq.read_table(here(self.job(source, put(AWKWARD))))
        self.assertEqual(found["n"].to_pylist(), [0, 1, 2])

    def test_a_spawned_process_finds_the_job_and_dicts_become_json_lines(self):
        source = """
            import multiprocessing
            def row(text): return {"day": "a", "text": text}
            def map(line):
                with multiprocessing.get_context("spawn").Pool(1) as pool:
                    yield pool.apply(row, [line])
        """
        output = self.job(source, put(b"x\n"), "--output-format jsonl --partition-by day")
        self.assertEqual(lines(output, "day=a/*.jsonl"), [b'{"text":"x"}'])

    def test_a_job_chooses_partitions_and_the_order_of_values(self):
        source = """
            def map(line): yield line[0], int(line[1])
            def partitioner(key, reducers): return 0 if key == "b" else reducers - 1
            def sort_values_by(number): return -number
            def reduce(key, numbers): yield key + "".join(str(number) for number in numbers)
            def reducer_final(): yield "end"
        """
        output = self.job(source, put(b"a1\nb5\na3\n", b"a2\nb7\n"), "--maps 2 --reducers 3")
        parts = [part.read_text() for part in sorted(here(output).glob("part-*"))]
        self.assertEqual(parts, ["b75\nend\n", "", "a321\nend\n"])

    def test_escapes_that_are_read_as_text_get_a_warning(self):
        fields = self.job("def map(line): yield line, None", put(b"a\n"))
        self.job("def map(row): yield row", fields, "--input-format tsv --header none")
        self.assertIn("--dialect postgres", self.done.stderr)

    def test_loads_change_only_their_partitions(self):
        table = new_path()
        for rows, flag, expected in [
            (b"1 a\n2 b\n", "--append", b"a b"),
            (b"2 c\n3 d\n", "--append", b"a b c d"),
            (b"2 e\n", "--overwrite-partitions", b"a d e"),
        ]:
            source = "def map(line): yield tuple(line.split())"
            self.job(source, put(rows), f"--partition-by day {flag}", table)
            self.assertEqual(lines(table), expected.split())

    def test_a_load_of_tables_keeps_the_columns_of_its_table(self):
        first = pa.table({"day": ["a", "b"], "n": [[1], [2]]})
        flags = "--partition-by day --append"
        table = self.job(SAME_TABLE, put(first), flags)
        self.job(SAME_TABLE, put(first), flags, table)
        self.start(SAME_TABLE, put(first.set_column(1, "n", [[["x"], []]])), flags, table)
        self.assertIn("as list<string>, and the table has list<bigint>", self.done.stderr)
        self.assertEqual(len(pq.read_table(here(table))), 4)
        self.job(
            SAME_TABLE, put(first.append_column("m", [[1, 2]])), f"{flags} --merge-schema", table
        )


class Thorough(Case):
    def test_records_of_each_kind(self):
        for content, flags, expected in [
            (b"a\r\n\n\xff\x0b", "", ["a", "", "\udcff\x0b"]),
            (b"a\nb;c", "-Dtextinputformat.record.delimiter=;", ["a\nb", "c"]),
            (b"a\ncd", "--record-bytes 2", [b"a\n", b"cd"]),
            (b"a\r\nb", "--input-format raw", [b"a\r\nb"]),
            (b'{"a":[1]}\n\n{"b":null}', "--input-format jsonl", [{"a": [1]}, {"b": None}]),
            (b'{"a":"1","b":2}\n{}', "--input-format jsonl --columns a", [{"a": "1"}, {"a": None}]),
            (
                b'a,b\n"x\n,",1\n',
                "--input-format csv --column-types b:int",
                [{"a": "x\n,", "b": 1}],
            ),
        ]:
            with self.subTest(flags):
                output = self.job("def map(record): yield ascii(record)", put(content), flags)
                self.assertEqual(lines(output), sorted(ascii(item).encode() for item in expected))

    def test_rows_are_written_with_their_types(self):
        columns = "id:int,text,ratio:double,large:uint64,price:decimal(38,2),day:date,"
        columns += "at:timestamp,clock:time,raw:binary,flag:boolean,tags:json"
        flags = f"--input-format parquet --output-format parquet --output-columns {columns}"
        output = self.job("def map(row): yield row", put(AWKWARD), flags)
        rows = pq.read_table(here(output)).to_pylist()
        for row in rows:
            row["tags"] = json.loads(row["tags"] or "null")
        self.assertEqual(rows, AWKWARD.to_pylist())

    def test_bad_records_are_skipped_with_all_that_they_yielded(self):
        source = "def map(line):\n yield line, 0\n yield line, int(line)"
        output = self.job(source, put(b"1\nx\n"), "--skip-bad-records 1")
        self.assertEqual(lines(output), [b"1\t0", b"1\t1"])
        self.assertEqual(lines(output, "_skipped-*"), [b"x"])
        self.refused("once more.*'y'", source, put(b"x\ny\n"), "--skip-bad-records 1")

    def test_a_slow_job_goes_on_and_one_that_hangs_ends(self):
        source = "import time\ndef map(line): yield time.sleep(float(line))"
        self.job(source, put(b"0.1\n" * 60), "--task-timeout 4")
        self.refused("no progress", source, put(b"200\n"), "--task-timeout 1")

    def test_each_row_group_is_read_once_and_lands_in_its_partition(self):
        table = pa.table({"n": range(9000), "day": ["a/b", None, "c"] * 3000})
        output = self.job(SAME_TABLE, put(table), "--maps 4 --partition-by day --compress zstd")
        again = self.job(SAME_TABLE, output, "--maps 1")
        self.assertEqual(pq.read_table(here(again)).sort_by("n"), table)
        source = """
            def map_batches(table): return table.group_by("day").aggregate([([], "count_all")])
            def reduce(day, counts): yield day, sum(counts)
        """
        counts = self.job(source, output, "--columns DAY --maps 1")
        self.assertEqual(lines(counts), [b"\\N\t3000", b"a/b\t3000", b"c\t3000"])

    def test_schemas_differ_neither_in_a_task_nor_between_tasks(self):
        folder = put(pa.table({"n": [True]}), pa.table({"n": ["a"]}))
        self.refused("schemas differ", SAME_TABLE, folder, "--maps 1")
        self.refused("schemas differ.*another task", SAME_TABLE, folder, "--maps 2")
        self.refused("--input-format", SAME_TABLE, put(b"no table at all\n"))

    def test_texts_of_a_dictionary_come_in_bounded_tables(self):
        source = "def map_batches(table): yield 0, (table.nbytes, len(table))"
        source += "\ndef reduce(_, sizes): yield from sizes"
        output = self.job(source, put(pa.table({"text": ["a" * 100_000] * 1000})))
        sizes = [list(map(int, line.split())) for line in lines(output)]
        self.assertLess(max(size for size, _ in sizes), 40 << 20)
        self.assertEqual(sum(rows for _, rows in sizes), 1000)

    def test_named_inputs_have_their_own_formats(self):
        source = """
            from onefold_job import Input
            def name(row): yield int(row["id"]), row["name"]
            def amount(row): yield row["id"], str(row["amount"])
            inputs = {"a": Input(name, "csv", delimiter=":"), "b": Input(amount, "parquet")}
            def reduce(key, values): yield key, " ".join(sorted(values))
        """
        names = "--named-input=a=" + put(b"id:name\n1:Ann")
        amounts = [put(pa.table({"id": [1], "amount": [amount]})) for amount in (5, 7)]
        flags = " ".join(f"--named-input b={folder}" for folder in amounts)
        self.assertEqual(lines(self.job(source, names, flags)), [b"1\t5 7 Ann"])
        self.refused("--named-input b=PATH", source, names)
        self.refused("no input named c", source, names, f"{flags} --named-input c={amounts[0]}")
        self.refused("its own format", source, names, f"{flags} --columns id")
        self.refused("nowhere", source, names, f"--named-input b={ROOT}/nowhere")

    def test_rounds_go_on_until_their_counter_says_stop(self):
        source = """
            from onefold_job import Step, count, round_number, side_input
            def halve(n):
                count("large", n // 2 > 10)
                yield n // 2
            def total(_, parts): yield sum(parts) + sum(side_input())
            steps = [
                Step(lambda line: [int(line)]),
                Step(halve, repeat_while="large"),
                Step(lambda n: [(0, n * round_number())], reduce=total, as_side_input=True, rounds=3),
                Step(lambda n: [(n, *side_input())]),
            ]
        """
        output = self.job(source, put(b"80\n", b"x\n16\n"), "--skip-bad-records 1")
        self.assertEqual(lines(output), [b"10\t72", b"2\t72"])
        self.assertEqual(lines(output, "_skipped-*"), [b"x"])

    def test_a_resumed_job_maps_again_only_what_has_changed(self):
        source = """
            from onefold_job import Step, side_input
            def total(_, numbers): yield sum(numbers) + {extra}
            def last(_, texts): yield from {texts}
            steps = [
                Step(lambda line: [int(line) * {factor}]),
                Step(lambda n: [(0, n * {factor})], reduce=total, as_side_input=True),
                Step(lambda n: [(0, f"{{n * {factor}}} {{side_input()}}")], reduce=last),
            ]
        """
        # The factor shows which map tasks are repeated.
        for extra, result in [(0, b"7 [7]"), (1, b"70 [8]")]:
            folder, output = put(b"7\n"), new_path()
            self.start(source.format(extra=0, factor=1, texts=0), folder, "--resumable", output)
            self.assertIn("not iterable", self.done.stderr)
            mended = source.format(extra=extra, factor=10, texts="texts")
            self.assertEqual(lines(self.job(mended, folder, "--resumable", output)), [result])
            self.assertFalse(here(output.replace(f"{ROOT}/", f"{ROOT}/_") + ".checkpoint").exists())

    def test_a_resumed_job_mixes_no_schemas(self):
        folder, output = put(pa.table({"n": [True]}), pa.table({"n": [0.25]})), new_path()
        for _ in range(2):
            self.start(SAME_TABLE, folder, "--resumable --maps 2", output)
            self.assertIn("schemas differ", self.done.stderr)

    def test_pyarrow_changes_no_value_in_silence(self):
        def stored(table, **options):
            buffer = io.BytesIO()
            pq.write_table(table, buffer, compression="none", **options)
            return buffer.getvalue()

        last_day = pa.table({"valid": [{"to": [datetime(9999, 12, 31)]}]})
        of_spark = stored(last_day, use_deprecated_int96_timestamps=True, store_schema=False)
        self.refused("valid has a time outside", SAME_TABLE, put(of_spark))
        checked = stored(pa.table({"text": ["xxx"]}), write_page_checksum=True)
        self.refused("CRC", SAME_TABLE, put(checked.replace(b"xxx", b"xyx", 1)))

    def test_reduce_yields_tables(self):
        source = """
            import pyarrow as pa
            def map(line): yield line, 1
            def reduce(word, ones): return pa.table({"word": [word], "ones": [list(ones)]})
        """
        folder = put(b"a\nb\na\n")
        table = pq.read_table(here(self.job(source, folder, "--output-format parquet")))
        self.assertEqual(table.sort_by("word").to_pydict(), {"word": ["a", "b"], "ones": [[1, 1], [1]]})
        self.assertEqual(json.loads(lines(self.job(source, folder))[1]), {"word": "b", "ones": [1]})
        source = "def map(line): yield line, 1\ndef reduce(word, _): yield word, 1"
        self.refused("--output-columns", source, folder, "--output-format parquet")

    def test_the_padding_of_a_spreadsheet_is_no_row_however_it_is_split(self):
        folder = put(b"a,b\r\n1,2\r\n" + b",\r\n" * 50 + b"3,4\r\n" + b",\r\n" * 200)
        for maps in (1, 7):
            output = self.job("def map(row): yield row", folder, f"--input-format csv --maps {maps}")
            self.assertEqual(len(lines(output)), 52)

    def test_a_killed_local_job_leaves_nothing(self):
        place = Path(f"killed-{next(NUMBERS)}").absolute()
        place.mkdir()
        Path("in").write_text("1\n")
        Path("slow.py").write_text("import time\ndef map(_): time.sleep(60)")
        command = ["onefold", "mr", "run", "slow.py", "in", place / "out", "--local"]
        environment = {**os.environ, "TMPDIR": str(place)}
        with subprocess.Popen(command, env=environment, stderr=subprocess.PIPE) as job:
            wait_until(lambda: any(place.glob(".out.*")))
            job.kill()
        wait_until(lambda: not any(place.iterdir()))

    def test_polars_and_duckdb_follow_each_other(self):
        source = """
            from onefold_job import Step
            def with_polars(table):
                import polars
                return polars.from_arrow(table).filter(polars.col("n") > 1)
            def with_duckdb(rows):
                import duckdb
                return duckdb.sql("select name, n * 2 as n from rows")
            steps = [Step(map_batches=with_polars), Step(map_batches=with_duckdb)]
            steps.append(Step(lambda row: [(row["name"], row["n"])]))
        """
        flags = "--input-format csv --column-types n:int"
        output = self.job(source, put(b"name,n\na,1\nb,2\nc,\n"), flags)
        self.assertEqual(lines(output), [b"b\t4"])


if __name__ == "__main__":
    os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    if not IS_LOCAL:
        onefold("fs", "mkdir", ROOT, check=True)
    unittest.main()
