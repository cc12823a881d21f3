"""The delay from the start of a put to its event at a webhook, and the rate at which a backlog is sent."""

import argparse
import json
import statistics
import tempfile
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from clients import BlockingS3
from nodes import Setup, running, wait_until

RULES = (
    b"<NotificationConfiguration><QueueConfiguration><Queue>arn:aws:sqs:::bench</Queue>"
    b"<Event>s3:ObjectCreated:*</Event></QueueConfiguration></NotificationConfiguration>"
)
CONTENT = bytes(1024)

# When the event of each key first came, in that order.
arrivals: dict[str, float] = {}
is_accepting = threading.Event()


class Receiver(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        is_accepting.wait()
        for record in json.loads(body)["Records"]:
            arrivals.setdefault(record["s3"]["object"]["key"], time.monotonic())
        self.send_response_only(204)
        self.end_headers()


def await_events(keys: list[str]) -> None:
    wait_until("the last event has come", lambda: keys[-1] in arrivals)
    if list(arrivals)[-len(keys) :] != keys:
        raise SystemExit("events are missing or out of order")


def percentiles(seconds: list[float]) -> str:
    cuts = statistics.quantiles(seconds, n=100, method="inclusive")
    return f"{cuts[49] * 1000:.1f}; {cuts[98] * 1000:.1f}"


def measure_delay(clients: list[BlockingS3], keys: list[str], rate: float) -> str:
    starts = {}
    puts = []
    began = time.monotonic()
    for number, key in enumerate(keys):
        time.sleep(max(0, began + number / rate - time.monotonic()))
        starts[key] = time.monotonic()
        clients[number % len(clients)].request("PUT", f"/events/{key}", CONTENT)
        puts.append(time.monotonic() - starts[key])
    reached = len(keys) / (time.monotonic() - began)
    await_events(keys)
    delays = [arrivals[key] - starts[key] for key in keys]
    return f"{reached:.0f} | {percentiles(puts)} | {percentiles(delays)}"


def measure_backlog(clients: list[BlockingS3], keys: list[str]) -> str:
    is_accepting.clear()
    for number, key in enumerate(keys):
        clients[number % len(clients)].request("PUT", f"/events/{key}", CONTENT)
    began = time.monotonic()
    is_accepting.set()
    await_events(keys)
    return f"{len(keys) / (arrivals[keys[-1]] - began):.0f}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--data-dir", default=tempfile.gettempdir())
    parser.add_argument("--base-port", type=int, default=18000)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--puts", type=int, default=2000, help="in each measurement")
    parser.add_argument("--rate", type=float, default=200, help="puts a second")
    parser.add_argument("--batch", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=3)
    flags = parser.parse_args()

    server = ThreadingHTTPServer(("127.0.0.1", 0), Receiver)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    is_accepting.set()
    setup = Setup(flags.program, flags.data_dir, flags.base_port, yields_to_clients=False)
    with running(setup, flags.nodes) as cluster:
        cluster.settle()
        url = f"http://127.0.0.1:{server.server_port}"
        cluster.run("s3", "webhook", "add", "bench", url, f"--batch={flags.batch}")
        clients = [BlockingS3(node.s3) for node in cluster.nodes]
        clients[0].request("PUT", "/events")
        clients[0].request("PUT", "/events?notification=", RULES)
        clients[0].request("PUT", "/events/first")
        await_events(["first"])
        print("| round | puts/s | put, p50; p99, ms | event, p50; p99, ms | backlog, events/s |")
        print("| ---: " * 5 + "|")
        for round_number in range(1, flags.rounds + 1):
            keys = [f"{round_number}-{number}" for number in range(2 * flags.puts)]
            delay = measure_delay(clients, keys[: flags.puts], flags.rate)
            backlog = measure_backlog(clients, keys[flags.puts :])
            print(f"| {round_number} | {delay} | {backlog} |", flush=True)


if __name__ == "__main__":
    main()
