"""A Starlette application with the routes that all frameworks are tested by."""

import asyncio
import contextlib
import itertools

from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.middleware.base import BaseHTTPMiddleware
from starlette.responses import RedirectResponse, Response, StreamingResponse
from starlette.routing import Route

lock = asyncio.Lock()


@contextlib.asynccontextmanager
async def lifespan(_):
    yield {"counter": itertools.count(1)}


async def count(request):
    assert not await request.is_disconnected() and not lock.locked()
    return Response(str(next(request.state.counter)))


async def echo(request):
    return Response(await request.body())


async def moved(_):
    response = RedirectResponse("/count", 302)
    response.set_cookie("a", "1")
    response.set_cookie("b", "2")
    return response


async def ticks():
    async with lock:
        while True:
            yield "data: tick\n\n"
            await asyncio.sleep(0.05)


async def spin(request):
    yield str(next(request.state.counter)).ljust(8)
    await asyncio.sleep(0.05)
    while True:
        pass


async def quiet(request):
    yield "begun"
    while not await request.is_disconnected():
        await asyncio.sleep(0.05)


async def endless():
    await asyncio.sleep(0.2)
    while True:
        pass


async def later(_):
    asyncio.ensure_future(endless())
    return Response("planned")


async def wait(request):
    await asyncio.sleep(0.3)
    return await count(request)


async def pass_on(request, call_next):
    return await call_next(request)


WRAPPED = [Middleware(BaseHTTPMiddleware, dispatch=pass_on)]
routes = [
    Route("/later", later),
    Route("/wait", wait),
    Route("/spin", lambda request: StreamingResponse(spin(request))),
    Route(
        "/quiet",
        lambda request: StreamingResponse(quiet(request)),
        middleware=WRAPPED,
    ),
    Route("/count", count),
    Route("/echo", echo, methods=["POST"]),
    Route("/who", lambda request: Response(f"{request.client.host} {request.url.scheme}")),
    Route("/moved", moved),
    Route("/empty", lambda _: Response(status_code=204)),
    Route("/large", lambda _: Response(b"x" * (20 << 20))),
    Route("/events", lambda _: StreamingResponse(ticks()), middleware=WRAPPED),
    Route("/fail", lambda _: 1 / 0),
]
app = Starlette(routes=routes, lifespan=lifespan)
