"""Serves one route with Starlette, for spellings.rs. Arguments: the address and the port."""

import sys

import uvicorn
from starlette.applications import Starlette
from starlette.responses import Response
from starlette.routing import Route


async def export(_request):
    return Response(status_code=202)


app = Starlette(routes=[Route("/users/{id}/export", export)])
uvicorn.run(app, host=sys.argv[1], port=int(sys.argv[2]), log_level="error")
