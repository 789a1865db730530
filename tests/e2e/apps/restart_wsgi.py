"""A WSGI application that holds a request for /held until the file "go" exists."""
import pathlib
import time


def application(environ, start_response):
    environ["wsgi.input"].read()
    if environ["PATH_INFO"] == "/held":
        pathlib.Path("held").touch()
        while not pathlib.Path("go").exists():
            time.sleep(0.01)
    start_response("201 Created", [("Content-Length", "2")])
    return [b"ok"]
