"""judge.py JARS: runs the same jobs with Hadoop Streaming in local mode and with `onefold hadoop`."""

import shlex
import subprocess
import sys
from pathlib import Path

LINES = "one two|three\tb.10\nC:\\temp;x,y\ta.9\nno tab *\n\né $HOME\ta.10\textra\n"
SHOW = "#!/bin/sh\ncat >/dev/null\nprintf '[%s]' \"$@\"\n"
ARGUMENTS = (
    r"""\w+ a\ b * ? ~ #c $HOME $1 `id` {a,b} (x) a|b a;b <td> -d',' "it's $2" '' "a\"b" x"""
)
COMPARATOR = "org.apache.hadoop.mapreduce.lib.partition.KeyFieldBasedComparator"

JOBS = [
    ["-file", "jobs/show.sh", "-mapper", f"show.sh {ARGUMENTS}"],
    ["-file", "jobs/show.sh", "-mapper", "cat", "-reducer", "jobs/show.sh a\tb  'open end"],
    ["-mapper", r"grep -oE \w+|\*", "-reducer", "uniq -c"],
    ["-mapper", "cut -d | -f 2", "-reducer", "tr ; _"],
    ["-mapper", r"sed s/\\/-/;s/\(o\)/\1&/", "-reducer", 'awk "{print $2}"'],
    ["-mapper", "sh -c 'cut -f1 | sed s/o/$WORD/'", "-cmdenv", "WORD=0", "-numReduceTasks", "0"],
    shlex.split(
        f"-D mapreduce.job.output.key.comparator.class={COMPARATOR}"
        " -D mapreduce.map.output.key.field.separator=."
        " -D 'mapreduce.partition.keycomparator.options=-k1,1 -k2,2nr'"
        r" -mapper 'grep -oE [ab]\.[0-9]+' -reducer cat"
    ),
]


def result(program: list[str], flags: list[str], output: Path) -> dict[str, bytes]:
    paths = ["-input", f"file://{Path('in').resolve()}", "-output", f"file://{output.resolve()}"]
    done = subprocess.run([*program, *flags, *paths], capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, (program, flags, done.stderr[-3000:])
    return {file.name: file.read_bytes() for file in output.glob("[!.]*")}


def main() -> None:
    Path("in").write_text(LINES)
    Path("jobs").mkdir()
    Path("jobs/show.sh").write_text(SHOW)
    Path("jobs/show.sh").chmod(0o755)
    hadoop = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{sys.argv[1]}/*"]
    hadoop += ["org.apache.hadoop.streaming.HadoopStreaming", f"-Dhadoop.tmp.dir={Path.cwd()}/tmp"]
    hadoop += [f"-Dmapreduce.jobtracker.staging.root.dir={Path.cwd()}/staging"]
    for number, flags in enumerate(JOBS):
        theirs = result(hadoop, flags, Path(f"theirs-{number}"))
        ours = result(["onefold", "hadoop", "jar", "streaming.jar"], flags, Path(f"ours-{number}"))
        assert ours == theirs and ours["part-00000"], (flags, ours, theirs)
    print(f"{len(JOBS)} jobs wrote the same files")


if __name__ == "__main__":
    main()
