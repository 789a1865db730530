from script import CONFIG, METHODS, OPTIONS, choose_guard_options
from starlette.applications import Starlette
from starlette.routing import Route
from with_fastapi import add_middleware, answer, ask, find_caller

from idem_middleware import Idem
from idem_middleware.starlette import idempotent, install

guard = idempotent(**choose_guard_options(find_caller, ask))


@guard
async def guarded(request):
    return await answer(request)


@guard
async def take_file(request):
    return await answer(request, upload=await (await request.form())["file"].read())


async def call_twice(request):
    await guarded(request)
    return await guarded(request)


def make_app(_server):
    endpoints = {"/a": guarded, "/open": answer, "/upload": take_file, "/twice": call_twice}
    app = Starlette(routes=[Route(path, each, methods=METHODS) for path, each in endpoints.items()])
    install(app, Idem(CONFIG["uri"], **OPTIONS))
    add_middleware(app)
    return app
