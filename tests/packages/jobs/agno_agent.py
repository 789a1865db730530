"""An Agno agent whose model fails twice after the tool has run. For each reminder sent, it prints the user's id.

Usage: agno_agent.py RECIPE agent|model RETRIES call|order
"""
import logging
import os
import sys
import uuid

from agno.agent import Agent
from agno.exceptions import ModelProviderError
from agno.models.base import Model
from agno.models.response import ModelResponse
from idem_middleware import Idem

os.environ["AGNO_TELEMETRY"] = "false"  # Otherwise Agno reports each run to its makers.
recipe, retried, retries, keyed_by = sys.argv[1:]
names = {"idem": Idem(os.environ["IDEM_STORE_URI"]), "send_reminder": lambda user_id: os.write(1, f"{user_id}\n".encode())}
exec(recipe, names)
conversation, calls, failures = str(uuid.uuid4()), [], []


class FailingModel(Model):
    """A fake language model. Like a real one, it gives each tool call a new id."""

    def invoke(self, messages, **_):
        if messages[-1].role != "tool":
            calls.append(str(uuid.uuid4()))
            function = {"name": "remind", "arguments": '{"user_id": "alice"}'}
            return ModelResponse(role="assistant", tool_calls=[{"id": calls[-1], "type": "function", "function": function}])
        if len(failures) < 2:
            failures.append(ModelProviderError("overloaded", status_code=503))
            raise failures[-1]
        return ModelResponse(role="assistant", content="Done.")

    ainvoke = invoke_stream = ainvoke_stream = _parse_provider_response = _parse_provider_response_delta = None


def remind(user_id: str) -> str:
    """Sends a reminder."""
    names["remind_once"]((conversation, calls[-1] if keyed_by == "call" else "order 7"), user_id)
    return "Sent."


options = {"agent": {}, "model": {}, retried: eval(f"dict({retries}, delay_between_retries=0)")}
agent = Agent(model=FailingModel("fake", **options["model"]), tools=[remind], **options["agent"])
logging.disable()  # Agno logs each failure to standard output.
assert agent.run("Remind Alice.").content == "Done."
