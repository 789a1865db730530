"""Node applications with contracts, which pass their requests on to a tally. One process has them all: tests/node/app/contracts.js."""
import json
import pathlib
import re
import types

from .client import request
from .gateway import ROOT
from .node import NodeService
from .ports import free_port

RECIPES = {name: text for page in ("webhooks", "double-submit") for name, text in
           re.findall(r"^```js recipe (\S+)\n(.*?)^```", pathlib.Path(ROOT, f"docs/{page}.md").read_text("utf-8"), re.M | re.S)}


class Applications(NodeService):
    def __init__(self, directory, environment=()):
        super().__init__(directory, "express5", "", "contracts.js", environment)

    def add(self, tally, uri, options, **more):
        """Replaces the previous application. The result looks like a gateway. more: see start() in contracts.js."""
        port = free_port()
        self.forget()
        answer = request(self, "/", body=json.dumps({"port": port, "tally": tally.port, "uri": uri, "options": options, **more}).encode())
        if answer.status != 200:
            raise ValueError(answer.body.decode())
        return types.SimpleNamespace(port=port, warnings=self.warnings, read=lambda _: "",
                                     log=lambda: "".join(f"[warn] {each['message']}\n" for each in self.noted("warnings")))
