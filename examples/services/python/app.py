from componentize_py_types import Ok
from wit_world import exports
from wit_world.imports import types as http

visits: dict[str, int] = {}


class IncomingHandler(exports.IncomingHandler):
    def handle(self, request: http.IncomingRequest, out: http.ResponseOutparam) -> None:
        path = request.path_with_query() or "/"
        visits[path] = visits.get(path, 0) + 1
        response = http.OutgoingResponse(http.Fields())
        body = response.body()
        http.ResponseOutparam.set(out, Ok(response))
        with body.write() as stream:
            stream.blocking_write_and_flush(f"{visits[path]}\n".encode())
        http.OutgoingBody.finish(body, None)
