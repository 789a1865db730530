"""The API of test_messages.py. The number of bags chooses its answer."""
import os

import uvicorn
from fastapi import FastAPI, HTTPException
from idem_middleware import Idem
from idem_middleware.fastapi import idempotent, install
from pydantic import BaseModel, Field

app = FastAPI()
install(app, Idem("memory:", docs_url=os.environ.get("DOCS_URL")))


class Order(BaseModel):
    bags: int = Field(lt=1000)


@app.get("/orders")
def list_orders():
    return {"user": "alice", "orders": []}


@app.post("/orders", status_code=201)
@idempotent(user=lambda: "alice")
def place_order(order: Order):
    if order.bags >= 400:
        raise HTTPException(order.bags, "Invalid amount")
    return order


uvicorn.run(app, port=int(os.environ["PORT"]))
