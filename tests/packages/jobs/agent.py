"""A LangGraph agent that uses the manual's tool "remind". For each reminder sent, it prints the user's id.

Usage: agent.py RECIPE CHECKPOINTS CONVERSATION ask|ask-twice|crash|resume
"""
import os
import sys

from idem_middleware import Idem
from langchain_core.messages import AIMessage
from langgraph.checkpoint.sqlite import SqliteSaver
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode

recipe, checkpoints, conversation, action = sys.argv[1:]
names = {"idem": Idem(os.environ["IDEM_STORE_URI"]), "send_reminder": lambda user_id: os.write(1, f"{user_id}\n".encode())}
exec(recipe, names)
job = names["remind_once"]


def crash_after_job(*arguments):
    job(*arguments)
    os._exit(3)


def model(_state):
    """A fake language model. Like some real models, it numbers the tool calls of each message from call_0."""
    count = 2 if action == "ask-twice" else 1
    return {"messages": AIMessage("", tool_calls=[{"name": "remind", "args": {"user_id": "alice"}, "id": f"call_{n}"} for n in range(count)])}


if action == "crash":
    names["remind_once"] = crash_after_job
graph = StateGraph(MessagesState).add_sequence([model, ("tools", ToolNode([names["remind"]]))]).add_edge(START, "model")
with SqliteSaver.from_conn_string(checkpoints) as saver:
    question = None if action == "resume" else {"messages": "Remind Alice."}
    state = graph.compile(saver).invoke(question, {"configurable": {"thread_id": conversation}}, durability="sync")
assert state["messages"][-1].content == "Sent."
