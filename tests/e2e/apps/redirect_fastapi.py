"""A FastAPI application that redirects /items to /items/, and validates an item."""
import os
import uuid

import fastapi
import uvicorn

app = fastapi.FastAPI()


@app.post("/items/", status_code=201)
def create(amount: int = fastapi.Body(embed=True)):
    return {"id": uuid.uuid4(), "amount": amount}


uvicorn.run(app, host="127.0.0.1", port=int(os.environ["PORT"]))
