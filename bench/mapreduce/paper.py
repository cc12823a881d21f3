"""Section 5 of the MapReduce paper on five nodes: rates over time, backup tasks, a killed worker."""

import argparse
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

import inputs
import plots
from nodes import Cluster, Setup, running

NODES = 5
POLL_SECONDS, STEP_SECONDS = 0.25, 1
COUNTERS = {"input": "map_input_bytes", "shuffle": "shuffled_bytes", "output": "output_bytes"}
SORT = ["sort", f"--record-bytes={inputs.RECORD_BYTES}"]
# The nodes share one machine, so none is slow by itself. The first attempt at one task is.
STRAGGLING = ["--mapper", "case $mapreduce_task_attempt_id in *-m-00003-*.1) sleep 40; esac; cat"]


@dataclass(frozen=True)
class Experiment:
    job: list[str]
    kills_a_node: bool = False


EXPERIMENTS = {
    "grep": Experiment(["grep", "-e", "xyz"]),
    "sort": Experiment(SORT),
    "a straggler": Experiment(STRAGGLING),
    "no backup tasks": Experiment([*STRAGGLING, "-D", "mapreduce.map.speculative=false"]),
    "a node killed": Experiment(SORT, kills_a_node=True),
}

# For each counter, the megabytes that it has grown by in each step.
Rates = dict[str, list[float]]


def observe(cluster: Cluster, experiment: Experiment) -> tuple[float, Rates]:
    paths = ["--input=/bench/in/", "--output=/bench/out"]
    began, rates = time.monotonic(), Rates({name: [] for name in COUNTERS})
    job = cluster.run("mr", "run", *experiment.job, *paths, "--maps=40", "--detach").split()[0]
    seen = dict.fromkeys(COUNTERS, 0)
    while True:
        time.sleep(POLL_SECONDS)
        status = cluster.ask("mr", "status", job)
        summary, step = status["summary"], int((time.monotonic() - began) / STEP_SECONDS)
        for name, counter in COUNTERS.items():
            total = status["counters"].get("task", {}).get(counter, 0)
            rates[name] += [0] * (step + 1 - len(rates[name]))
            # A counter falls when the output of finished tasks is lost.
            rates[name][step] += max(0, total - seen[name]) / inputs.MEGABYTE / STEP_SECONDS
            seen[name] = total
        if summary["ended"]:
            if summary["phase"] != "Succeeded":
                raise SystemExit(f"the job has failed: {status['error']}")
            return (summary["ended"] - summary["submitted"]) / 1000, rates
        is_halfway = 2 * summary["maps"]["done"] >= summary["maps"]["total"] > 0
        if experiment.kills_a_node and is_halfway and len(cluster.nodes) == NODES:
            cluster.kill(cluster.nodes[-1])


def draw(title: str, rates: list[float], highest: float) -> list[str]:
    seconds = len(rates) * STEP_SECONDS
    axes = plots.Axes(title, "seconds", seconds, highest)
    steps = [((at + 0.5) * STEP_SECONDS, it) for at, it in enumerate(rates)]
    axes.line([(0, 0), *steps, (seconds, 0)])
    for second in range(0, seconds + 1, max(1, round(plots.tick_step(seconds)))):
        axes.mark(second)
    return axes.parts


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--megabytes", type=int, default=1000)
    parser.add_argument("--data-dir", default=tempfile.gettempdir())
    parser.add_argument("--plot", type=Path, required=True)
    given = parser.parse_args()
    observed = {}
    print("| experiment | seconds |\n| --- | --- |")
    with running(Setup(given.program, given.data_dir, 18000, False), NODES) as cluster:
        inputs.write(cluster.folder / "in", inputs.records, given.megabytes * inputs.MEGABYTE)
        cluster.run("fs", "mkdir", "/bench")
        cluster.run("fs", "put", "-r", str(cluster.folder / "in"), "/bench/in")
        for name, experiment in EXPERIMENTS.items():
            seconds, observed[name] = observe(cluster, experiment)
            print(f"| {name} | {seconds:.1f} |", flush=True)
            cluster.run("fs", "rm", "-r", "/bench/out/")
    panels = [
        draw(f"{name}: {phase}", rates[phase], max(max(it[phase]) for it in observed.values()))
        for phase in COUNTERS
        for name, rates in observed.items()
    ]
    caption = f"MB a second over {given.megabytes:,} MB of records, counted when tasks end."
    plots.write(given.plot, caption, panels, len(observed))


if __name__ == "__main__":
    main()
