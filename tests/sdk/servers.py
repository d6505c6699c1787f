"""Servers on loopback for the tests of `dynamo copy` and `dynamo trigger`, and those commands as processes."""

import json
import os
import subprocess
import sys
import threading
import urllib.error
import urllib.request
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from support import running

PASSED_ON = ["X-Amz-Target", "Content-Type", "Authorization", "X-Amz-Date"]
# With threads, moto loses updates.
MOTO = """
import logging
from moto.server import DomainDispatcherApplication, create_backend_app
from werkzeug.serving import make_server
logging.getLogger("werkzeug").setLevel(logging.ERROR)
server = make_server("127.0.0.1", 0, DomainDispatcherApplication(create_backend_app))
print(server.port, flush=True)
server.serve_forever()
"""


@contextmanager
def moto():
    with running(sys.executable, "-c", MOTO, stdout=subprocess.PIPE, text=True) as server:
        yield f"http://127.0.0.1:{int(server.stdout.readline())}"


@contextmanager
def serving(answer):
    """Yields the URL. `answer` gets the request and its JSON, and returns a status, a body and perhaps headers."""

    class Server(BaseHTTPRequestHandler):
        def do_POST(self):
            with suppress(ConnectionError):
                status, body, *headers = answer(self, json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
                self.send_response(status)
                for name, value in headers:
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(body if isinstance(body, bytes) else json.dumps(body).encode())

        def log_message(self, *_):
            pass

    ThreadingHTTPServer.request_queue_size = 128
    with ThreadingHTTPServer(("127.0.0.1", 0), Server) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def proxy(url, meddle):
    """`meddle` gets the operation, its parameters, the headers, and a function that passes parameters on."""

    def answer(request, call):
        def forward(parameters):
            headers = {name: request.headers[name] for name in PASSED_ON}
            passed = urllib.request.Request(url, json.dumps(parameters).encode(), headers)
            try:
                with urllib.request.urlopen(passed) as it:
                    return 200, json.load(it)
            except urllib.error.HTTPError as error:
                return error.code, json.load(error)

        return meddle(request.headers["X-Amz-Target"].split(".")[1], call, request.headers, forward) or forward(call)

    return serving(answer)


def background(*words, **options):
    return running(os.environ["DYNAMO"], *words, text=True, **options)
