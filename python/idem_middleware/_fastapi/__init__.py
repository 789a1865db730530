"""FastAPI's guard, as a decorator, as a dependency, and for a router.

Starlette's install() uses openapi.py and placement.py, so those two do not import FastAPI.
"""
