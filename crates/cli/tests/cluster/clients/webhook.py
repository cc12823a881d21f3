"""A receiver of notifications on loopback: webhook.py [CERTIFICATE_AND_KEY].

It writes its port to `port`, and appends a line for each record that is posted to /NAME to `NAME.got`. While
`NAME.refuses` exists, it refuses the requests that contain that file's text. It ends with its standard input.
"""

import json
import ssl
import sys
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import unquote_plus


class Receiver(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.send_response_only(self.receive(self.path.strip("/"), body))
        self.send_header("Location", "/elsewhere")
        self.send_header("Content-Length", "0")
        self.end_headers()

    def receive(self, name: str, body: str) -> int:
        if name == "hangs":
            threading.Event().wait()
        if name == "redirects":
            return 307
        with suppress(FileNotFoundError):
            if Path(f"{name}.refuses").read_text().strip() in body:
                return 500
        lines = ""
        for record in json.loads(body)["Records"]:
            about = record.get("gapCause") or unquote_plus(record["s3"]["object"]["key"])
            words = [record["eventName"], about, *self.headers.get_all("Authorization", [])]
            if name == "who":
                words.append(record["userIdentity"]["principalId"])
            if name == "details":
                found = record["s3"]["object"]
                words.append(record["requestParameters"]["sourceIPAddress"])
                words += found.get("userMetadata", {}).values()
                with Path("sequencers").open("a") as sequencers:
                    print(found["sequencer"], file=sequencers)
            lines += " ".join(words) + "\n"
        with Path(f"{name}.got").open("ab", buffering=0) as got:
            got.write(lines.encode())
        return 200


def main() -> None:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Receiver)
    if len(sys.argv) > 1:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(sys.argv[1])
        server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    Path("port").write_text(str(server.server_port))
    print(flush=True)
    sys.stdin.read()


if __name__ == "__main__":
    main()
