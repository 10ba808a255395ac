"""The way in for people: a page to draw a digit on, and /predict, which asks a model server."""

import json
import os
import time
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Annotated

from fastapi import FastAPI
from fastapi.responses import HTMLResponse, JSONResponse
from pydantic import BaseModel, Field

MODEL = os.environ.get("MODEL_NAME", "digits")
# Name and port of the Service in front of the model servers.
SERVERS = os.environ.get("MODEL_SERVERS", "tf-serving:8501")
PATIENCE_SECONDS = 10
# A server that is gone does not answer at all. Another one is near, and answers at once.
CONNECT_SECONDS = 1
# The readiness probe asks for it. Reading a file would wait for a thread, behind all predictions.
PAGE = Path(__file__).with_name("page.html").read_bytes()

app = FastAPI(title="Handwritten digits")

Pixel = Annotated[float, Field(ge=0, le=1)]
Row = Annotated[list[Pixel], Field(min_length=28, max_length=28)]


class Drawing(BaseModel):
    """A digit, 20 pixels high, in the middle of 28 x 28 pixels: 0 is paper, 1 is ink."""

    image: Annotated[list[Row], Field(min_length=28, max_length=28)]


class Answer(BaseModel):
    digit: int
    certainty: Annotated[list[float], Field(description="For each digit from 0 to 9; their sum is 1")]
    server: Annotated[str, Field(description="The pod that has answered")]


@app.get("/", include_in_schema=False)
async def page():
    return HTMLResponse(PAGE)


@app.post("/predict", responses={503: {"description": "No model server answers"}})
def predict(drawing: Drawing) -> Answer:
    try:
        certainty, server = ask(json.dumps({"instances": [drawing.image]}))
    except (HTTPException, OSError) as error:
        return JSONResponse({"detail": f"No model server answers: {error}"}, 503)
    return Answer(digit=certainty.index(max(certainty)), certainty=certainty, server=server)


def ask(question: str) -> tuple[list[float], str]:
    """Asks again if a server is lost: a prediction changes nothing."""
    end = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            return ask_once(question)
        except (HTTPException, OSError):
            if time.monotonic() > end:
                raise
            time.sleep(0.2)


def ask_once(question: str) -> tuple[list[float], str]:
    # A new connection for each question: the Service then shares them out among all servers, the newest included.
    connection = HTTPConnection(SERVERS, timeout=CONNECT_SECONDS)
    try:
        connection.connect()
        connection.sock.settimeout(PATIENCE_SECONDS)
        connection.request("POST", f"/v1/models/{MODEL}:predict", question)
        answer = connection.getresponse()
        [certainty] = json.load(answer)["predictions"]
        return certainty, answer.getheader("X-Served-By", SERVERS)
    finally:
        connection.close()
