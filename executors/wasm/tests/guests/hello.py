"""A handler for WASI 0.2, for the bench."""

from componentize_py_types import Ok
from wit_world import exports
from wit_world.imports import types as http


class IncomingHandler(exports.IncomingHandler):
    def handle(self, request: http.IncomingRequest, out: http.ResponseOutparam) -> None:
        response = http.OutgoingResponse(http.Fields())
        body = response.body()
        http.ResponseOutparam.set(out, Ok(response))
        with body.write() as stream:
            stream.blocking_write_and_flush(b"hello from Python\n")
        http.OutgoingBody.finish(body, None)
