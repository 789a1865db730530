"""A FastAPI application whose customers have fixed API keys."""
import asyncio
import os

import uvicorn
from fastapi import Body, FastAPI, HTTPException, Security
from fastapi.security import APIKeyHeader

app, refunds = FastAPI(), []


@app.post("/orders/{order}/refunds", status_code=201)
async def refund(order: int, amount: int = Body(embed=True), key: str = Security(APIKeyHeader(name="X-Api-Key"))):
    if key not in ("key-of-ann", "key-of-bob"):
        raise HTTPException(401)
    refunds.append(amount)
    await asyncio.sleep(0.4)  # "idem check" needs time in which to race, and to hang up.
    return {"id": len(refunds), "order": order, "amount": amount}


@app.get("/count")
async def count():
    return len(refunds)


uvicorn.run(app, host="127.0.0.1", port=int(os.environ["PORT"]), log_level="warning")
