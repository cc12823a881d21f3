"""The runtime by itself. `.ci/lint` runs this with Python 3.9 and with the newest."""

import itertools
import json
import pathlib
import random
import subprocess
import sys
import tempfile
import types
import unittest
from datetime import date, datetime, timedelta, timezone, tzinfo
from decimal import Decimal
from unittest import mock

from onefold_job import (
    JobError,
    Step,
    count,
    counters,
    describe,
    keys,
    lines,
    nested,
    pipe,
    run,
    shuffle,
)


def job(**names):
    module = types.ModuleType("job")
    vars(module).update(names)
    return module


def same(record):
    yield record


def total(key, values):
    yield key, sum(values)


def listed(key, values):
    yield key, list(values)


class Keys(unittest.TestCase):
    def test_bytes_compare_as_values_do(self):
        numbers = [0, -0.0, 1, True, 1.0, Decimal("1.00"), 0.1, Decimal("0.1"), 3e-7, 10, 11, 100]
        numbers += [101, 2**53, 2**53 + 1, 2.0**53, 10**400, float("inf")]
        numbers += [-number for number in numbers]
        texts = ["", "\0", "\0\0", "\1", "a", "a\0", "ab", "é", "\udc80", "\uffff", "😀"]
        zones = [timezone(timedelta(hours=hours)) for hours in (0, 1)]
        for values in [
            numbers,
            texts,
            [(), *zip(texts), *itertools.product(texts, [-1, 2, 10])],
            [datetime(1960, 1, 1, hour, tzinfo=zone) for hour in (1, 2) for zone in zones],
            [date.min, date(2026, 1, 1), date.max],
        ]:
            for a, b in itertools.product(values, values):
                self.assertEqual(keys.encode(a) < keys.encode(b), a < b, (a, b))

    def test_the_format_stays(self):
        encoded = keys.encode((None, "a", b"a", 120))
        self.assertEqual(encoded, b"t0sa\0\0ba\0\0n4\x80\0\0\x0212\0\0")


class Pairs(unittest.TestCase):
    def test_little_memory_changes_no_result(self):
        draw = random.Random(1)
        kinds = [int, float, Decimal]
        drawn = [draw.randrange(300) for _ in range(20_000)]
        pairs = [(key, kinds[key % 3](2)) for key in drawn]
        expected = [(key, kinds[key % 3](2 * drawn.count(key))) for key in range(300)]
        for combine, bytes_max in itertools.product([None, total], [5000, 300_000]):
            records = []
            grouper = shuffle.Grouper(combine, lambda *record: records.append(record), bytes_max)
            grouper.add(pairs)
            grouper.finish()
            self.assertEqual(repr(list(shuffle.reduce_all(total, sorted(records)))), repr(expected))

    def test_ones_keep_their_number_type_and_place(self):
        for ones in (0, 1, shuffle.SLICE_PAIRS, 5000):
            values = [1] * ones + [True, 1, 1.0]
            pairs = [("a", value) for value in values]
            self.assertEqual(repr(run(job(map=same, reduce=listed), pairs)), repr([("a", values)]))
            summed = run(job(map=same, combine=total, reduce=total), pairs)
            self.assertEqual(summed, [("a", ones + 3)])

    def test_a_value_is_sent_as_it_was_when_yielded(self):
        def tags(row):
            for row["tag"] in "ab":
                yield None, row
            yield None, bytearray(b"x")

        values = [{"tag": "a"}, {"tag": "b"}, bytearray(b"x")]
        self.assertEqual(run(job(map=tags, reduce=listed), [{}]), [(None, values)])

    def test_steps_follow_each_other_and_count(self):
        def swap(key, values):
            count("keys")
            yield sum(values), key

        steps = [Step(same, reduce=swap), Step(reduce=listed)]
        self.assertEqual(run(job(steps=steps), [("b", 2), ("a", 1), ("a", 1)]), [(2, ["a", "b"])])
        self.assertEqual(counters, {"keys": 2})

    def test_mistakes_are_named(self):
        for said, record, names in [
            ("is not a pair", "ab", {}),
            ("is not a pair", None, {}),
            ("is not a pair", (1, 2, 3), {}),
            ("cannot be a key", ([1], 2), {}),
            ("cannot be sent", (1, lambda: 2), {}),
            ("yield in place of return", (1, 2), {"map": lambda pair: pair}),
            ("twice", (1, 2), {"reduce": lambda key, values: [(min(values), sum(values))]}),
            ("only reduce may change", (1, 2), {"combine": lambda key, values: [(3, 4)]}),
            ("has no map", (1, 2), {"map": None}),
            ("no reduce", (1, 2), {"combine": total, "reduce": None}),
        ]:
            with self.subTest(said), self.assertRaisesRegex(JobError, said):
                run(job(**{"map": same, "reduce": total, **names}), [record, record])

    def test_a_reducer_that_would_never_run_is_refused(self):
        module = job()
        exec("def reducer(a, b): return a + b\ndef map(line): yield line, 1", vars(module))
        with self.assertRaisesRegex(JobError, "call it `reduce`"):
            run(module, ["a"])
        exec("def map(line): yield from ((line, reducer(n, 1)) for n in [1])", vars(module))
        self.assertEqual(list(run(module, ["a"])), [("a", 2)])

    def test_a_stop_iteration_ends_no_input(self):
        with self.assertRaises(RuntimeError):
            run(job(map=lambda record: [next(iter(record))]), ["a", "", "b"])

    def test_the_repeated_hour_has_two_keys(self):
        class Autumn(tzinfo):
            def utcoffset(self, moment):
                return timedelta(hours=2 - moment.fold)

        hours = [
            datetime(2026, 10, 25, 2, tzinfo=zone, fold=fold)
            for zone in [Autumn()]
            for fold in (0, 1, 0)
        ]
        for wrapped in (lambda hour: hour, lambda hour: ("a", hour)):
            groups = []
            grouper = shuffle.Grouper(None, lambda key, values: groups.append(key), 1 << 20)
            with mock.patch.object(shuffle, "pickled", repr):
                grouper.add((wrapped(hour), 2) for hour in hours)
                grouper.finish()
            self.assertEqual(groups, [keys.encode(wrapped(hour)) for hour in hours[:2]])

    def test_values_can_be_read_in_pieces(self):
        def in_slices(key, values):
            while piece := list(itertools.islice(values, 2)):
                yield piece

        def first_and_rest(key, values):
            yield next(iter(values)), list(values)

        pairs = [(0, value) for value in range(3)]
        self.assertEqual(run(job(map=same, reduce=in_slices), pairs), [[0, 1], [2]])
        self.assertEqual(run(job(map=same, reduce=first_and_rest), pairs), [(0, [1, 2])])
        self.assertEqual(run(job(map=same, reduce=first_and_rest), pairs[:1]), [(0, [])])

    def test_values_come_in_their_order(self):
        draw = random.Random(1)
        pairs = [(draw.choice([1, 1.0, 2]), draw.randrange(2000)) for _ in range(5000)]
        steps = [Step(same, reduce=listed, sort_values_by=lambda value: -value)]
        expected = [
            (key, sorted((v for k, v in pairs if k == key), reverse=True)) for key in (1, 2)
        ]
        self.assertEqual(run(job(steps=steps), pairs), expected)
        with self.assertRaisesRegex(JobError, "from 0 to 0"):
            run(job(steps=[Step(same, reduce=listed, partitioner=lambda key, count: 1)]), pairs)

    def test_functions_at_the_ends_of_a_task_are_called_or_refused(self):
        module = job(map=same, reduce=listed)
        exec("def mapper_init(): yield 0, 'a'\ndef map_final(): yield 0, 'z'", vars(module))
        exec("def reducer_final(): return ['end']", vars(module))
        self.assertEqual(run(module, [(0, "b")]), [(0, ["a", "b", "z"]), "end"])
        exec("def cleanup(): ...", vars(module))
        with self.assertRaisesRegex(JobError, "`cleanup` would never run"):
            run(module, [])

    def test_results_become_lines(self):
        document = lines.LineFormat([], []).document
        self.assertEqual(
            document(("é\ud83d", -timedelta(1, 90, 500))),
            '["é\\ud83d","-P0M1DT90.0005S"]\n'.encode(),
        )
        line = lines.LineFormat([], []).line
        self.assertEqual(line((("a\t\\", None), (True, 3e-7))), b"a\\t\\\\\t\\N\ttrue\t3e-07\n")
        self.assertEqual(line("C:\\temp\udcff"), b"C:\\temp\xff\n")
        self.assertEqual(line({"on": date(2026, 1, 2)}), b'{"on":"2026-01-02"}\n')
        awkward = {date(2026, 1, 2): [float("nan"), 0.5, Decimal("1.0")]}
        self.assertEqual(line({"a": awkward}), b'{"a":{"2026-01-02":["NaN",0.5,"1.0"]}}\n')

    def test_values_within_lists_and_maps_get_their_types(self):
        moments = {"type": "list", "parts": [{"type": "timestamp", "is_utc": True}]}
        convert = nested.converter({"type": "map", "parts": [{"type": "decimal"}, moments]})
        moment = datetime(2026, 1, 2, 3, 4, 5, 600_000, timezone.utc)
        found = convert(b'{"0.1":["2026-01-02T03:04:05.6Z",null]}')
        self.assertEqual(found, {Decimal("0.1"): [moment, None]})


class Files(unittest.TestCase):
    def write(self, source):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        path = pathlib.Path(folder.name, "job.py")
        path.write_text(source)
        return str(path)

    def test_a_plain_job_is_described_without_its_packages(self):
        path = self.write("import absent\ndef map(r): ...\ndef reduce(k, v): ...\ncombine = reduce")
        self.assertEqual(describe.describe(path), [{"functions": ["combine", "map", "reduce"]}])
        path = self.write("from functools import reduce\nmap = str.split")
        self.assertEqual(describe.describe(path)[0]["functions"], ["map"])

    def test_a_hook_need_not_be_defined_with_def(self):
        source = "from operator import neg\nsort_values_by = neg\nmap_final = lambda: [(0, 9)]\n"
        source += "def map(line): yield 0, int(line)\ndef reduce(key, values): yield list(values)"
        path = self.write(source)
        self.assertEqual(run(path, ["1", "2"]), [[9, 2, 1]])
        self.assertIn("sort_values_by", describe.describe(path)[0]["functions"])

    def test_a_second_pass_behind_a_slice_is_an_error(self):
        source = "from itertools import islice\ndef map(line): yield 0, 1\n"
        source += "def reduce(key, values):\n first = list(islice(values, 9))\n yield sum(values)"
        with self.assertRaisesRegex(JobError, "reads its values twice"):
            run(self.write(source), ["1"])

    def test_a_slice_behind_a_whole_pass_is_an_error(self):
        source = "from itertools import islice\ndef map(line): yield 0, 1\n"
        source += "def reduce(key, values):\n total = sum(values)\n yield list(islice(values, 9))"
        with self.assertRaisesRegex(JobError, "reads its values twice"):
            run(self.write(source), ["1"])

    def test_a_function_that_the_top_level_calls_is_no_hook(self):
        path = self.write("def setup(): ...\nsetup()\ndef map(line): yield line")
        self.assertEqual(run(path, ["a"]), ["a"])

    def test_a_task_logs_prints_and_tells_its_record(self):
        path = self.write("def map(line):\n    print('saw', line)\n    yield 1, int(line)")
        order = {"file": path, "index": 0, "steps": 1, "has_reduce": False, "has_batches": False}
        order.update(reads="lines", skip=0, writes="lines", output_columns=[], folders=[])
        order.update(input_columns=[], has_side_input=False, round=0, is_map=True)
        frames = [(pipe.TASK, json.dumps(order).encode()), (pipe.LINES, b"1\nx\n2\n")]
        sent = b"".join(pipe.HEADER.pack(kind, len(data)) + data for kind, data in frames)
        command = [sys.executable, "-B", str(pathlib.Path(__file__).parent)]
        done = subprocess.run(command, input=sent, capture_output=True, check=True)
        self.assertEqual(done.stderr, b"saw 1\nsaw x\n")
        self.assertRegex(done.stdout, rb"(?s)in map at the record 'x'.*line 3, in map.*ValueError")
        self.assertNotIn(b"onefold_job", done.stdout)


if __name__ == "__main__":
    unittest.main()
