from componentize_py_types import Ok
from wit.exports.wasi import http_v0_2
from wit.imports.wasi.http_v0_2 import types as http

visits: dict[str, int] = {}


@http_v0_2.incoming_handler.guest
class IncomingHandler(http_v0_2.IncomingHandler):
    def handle(self, request: http.IncomingRequest, out: http.ResponseOutparam) -> None:
        path = request.path_with_query() or "/"
        visits[path] = visits.get(path, 0) + 1
        response = http.OutgoingResponse(http.Fields())
        body = response.body()
        http.ResponseOutparam.set(out, Ok(response))
        with body.write() as stream:
            stream.blocking_write_and_flush(f"{visits[path]}\n".encode())
        http.OutgoingBody.finish(body, None)
