"""The program of all trial apps. Like a web framework, it logs an exception and answers 500."""

import os
import signal
import socket
import ssl
import sys
import threading
import time
import traceback
from collections.abc import Callable
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.request import urlopen

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
NOTES = Path(os.environ.get("NOTES", "/app/notes"))
PORT = int(os.environ.get("PORT", "8080"))
REDIS_PORT = int(os.environ.get("REDIS_PORT", "6379"))

sessions: set[str] = set()
has_hung = threading.Event()


def call_api() -> str:
    with urlopen(os.environ["API_URL"], timeout=5) as response:
        return f"api: {response.status}"


def count_hit() -> str:
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(3)
        client.sendto(b"hits:1", ("stats", 8125))
        return client.recv(100).decode()


def list_services() -> str:
    context = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")
    api = HTTPSConnection(os.environ["KUBERNETES_SERVICE_HOST"], context=context, timeout=10)
    headers = {"Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}"}
    api.request("GET", "/api/v1/namespaces/default/services", headers=headers)
    response = api.getresponse()
    body = response.read().decode()
    if response.status != 200:
        raise RuntimeError(body)
    return body


def add_note() -> str:
    with NOTES.open("a") as file:
        file.write("note\n")
    return "saved"


def log_in() -> str:
    session = os.urandom(8).hex()
    sessions.add(session)
    return session


def hang() -> str:
    has_hung.set()
    return "the last answer"


ROUTES: dict[str, Callable[[], str]] = {
    "GET /": lambda: "ok",
    "GET /api": call_api,
    "GET /hit": count_hit,
    "GET /services": list_services,
    "GET /notes": NOTES.read_text,
    "POST /notes": add_note,
    "POST /login": log_in,
    "POST /hang": hang,
}


class Handler(BaseHTTPRequestHandler):
    def answer(self) -> tuple[int, str]:
        host, allowed = self.headers["Host"], os.environ.get("ALLOWED_HOSTS")
        if allowed and host.split(":")[0] not in allowed.split(","):
            print(f"Invalid HTTP_HOST header: {host!r} is not in ALLOWED_HOSTS")
            return 400, "Bad Request"
        if self.path == "/leader":
            return (200, "leader") if socket.gethostname().endswith("-0") else (503, "standby")
        if self.path == "/me":
            return (200, "ada") if self.headers["Cookie"] in sessions else (401, "Please log in")
        route = ROUTES.get(f"{self.command} {self.path}")
        return (200, route()) if route else (404, "Not Found")

    def do_GET(self) -> None:
        if has_hung.is_set():
            threading.Event().wait()
        try:
            status, body = self.answer()
        except Exception:  # noqa: BLE001
            traceback.print_exc()
            status, body = 500, "Internal Server Error"
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    do_POST = do_GET


def serve_http() -> None:
    if "CONFIG" in os.environ:
        upstream = Path(os.environ["CONFIG"]).read_text().removeprefix("upstream: ")
        try:
            socket.gethostbyname(upstream)
        except OSError:
            sys.exit(f'host not found in upstream "{upstream}"')
    ThreadingHTTPServer(("", PORT), Handler).serve_forever()


def serve_udp() -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind(("", 8125))
        while True:
            server.sendto(b"counted", server.recvfrom(100)[1])


def serve_tcp() -> None:
    """Crashes on an empty connection, as the programs of a course do."""
    with socket.create_server(("", PORT)) as server:
        while True:
            with server.accept()[0] as client:
                client.sendall(client.recv(100).split()[0])


def poll_api() -> None:
    while True:
        print(call_api())
        time.sleep(20)


MODES: dict[str, Callable[[], object]] = {
    "http": serve_http,
    "udp": serve_udp,
    "tcp": serve_tcp,
    "poll": poll_api,
    "worker": signal.pause,
}

signal.signal(signal.SIGTERM, lambda *_: sys.exit())
time.sleep(int(os.environ.get("DELAY", "0")))
MODES[sys.argv[1] if sys.argv[1:] else "http"]()
