"""The HTTP API of buckets: its calls, bad input, its guards, and its page."""

import base64
import json
import os
import re
import signal
import socket
import subprocess
import sys
from pathlib import Path

import h2.connection
import openapi_spec_validator
from support import FILES, NODES, PATIENCE_S, dynamo, local, until
from web import AUTHORITY, api, ask, buckets, exchange, token, url

PLAIN, MIB = url("default"), 1 << 20


def seen(found):
    return {"Dynamo-Context": found["context"]}


def calls():
    openapi_spec_validator.validate(api())
    buckets("last-write-wins", "table", "set", "map", "counter")
    assert ask("GET", "/v1/buckets/map") in ask("GET", "/v1/buckets")["buckets"]
    assert ask("GET", PLAIN, status=404)["values"] == []
    ask("PUT", PLAIN + "?w=3", "tea")
    assert ask("PUT", PLAIN, b"\xff", node=1)["siblings"] == 2
    found = ask("GET", PLAIN + "?r=3")
    assert sorted(found["values"], key=str) == ["tea", {"base64": "/w=="}]
    assert found == json.loads(dynamo("get", "k", "-o=json"))
    for bucket in ["default", "last-write-wins", "table"]:
        written = ask("PUT", url(bucket), iter([b"bo", b"th"]), headers=seen(exchange("GET", url(bucket))[1]))
        assert ask("GET", url(bucket))["values"] == ["both"]
        ask("DELETE", url(bucket), headers=seen(written))
        ask("GET", url(bucket), status=404)
    odd_keys()
    bad_input()
    listing()
    outcomes()


def odd_keys():
    for key in [b"a/b//c/", b"100%", b"%2F", b"a b+c?d#e&f", b"..", b"\0\xff\xfe", "süß".encode(), b"\xff" * 2048]:
        encoded = base64.b64encode(key).decode()
        ask("PUT", url("default", key), encoded)
        assert dynamo("get", "--key-base64", encoded, "--raw") == encoded
    assert ask("GET", "/v1/buckets/default/keys/a/b//c/")["key"] == "a/b//c/"
    for prefix, key in [("a+b%2B", "a b+c?d#e&f"), ("%00%FF", {"base64": "AP/+"})]:
        assert ask("GET", f"/v1/buckets/default/keys?prefix={prefix}") == {"keys": [key], "cursor": None}


def bad_input():
    members, entries, counter = url("set"), url("map"), url("counter")
    ask("POST", members, {"add": list(range(1000))})
    ask("POST", entries, {"put": {"a": "x" * (MIB - 1)}})
    ask("POST", counter, {"increment": str(2**63 - 1)})
    before = [exchange("GET", path + "?r=3") for path in [PLAIN, members, entries, counter]]
    context = before[1][1]["context"]
    for method, path, body, status, says in [
        ("POST", members, {"put": {"a": "b"}}, 400, "holds sets"),
        ("POST", entries, {"add": ["a"], "remove": ["a"]}, 400, "holds maps"),
        ("POST", counter, {"remove": ["a"]}, 400, "holds counters"),
        ("POST", counter, {"put": {"": "5"}}, 400, "holds counters"),
        ("POST", PLAIN, {"add": ["a"]}, 400, "has the mode siblings"),
        ("POST", url("table"), {"increment": 1}, 400, "has the mode table"),
        ("PUT", entries, "v", 400, "has the mode map"),
        ("POST", counter, {"increment": 1}, 400, "overflow"),
        ("POST", counter, {"increment": 2**63}, 400, "fits 64 bits"),
        ("POST", counter, {"increment": -1.5}, 400, "whole number"),
        ("POST", members, {"add": ["one more"]}, 400, "limits.entries_max"),
        ("POST", members, {"remove": [0] * 500_000}, 400, "limits.entries_max"),
        ("POST", entries, {"put": {"b": ""}}, 400, "limits.value_bytes"),
        ("POST", entries, {"clear": True, "context": context}, 400, "another key"),
        ("POST", members, {"clear": True, "context": context[:20] + "AAAA" + context[20:]}, 400, "damaged"),
        ("POST", members, {"clear": True, "context": "?"}, 400, "damaged"),
        ("POST", members, {"delete": ["1"]}, 400, "unknown field `delete`"),
        ("POST", entries, {"put": {"a": None}}, 400, "a string or"),
        ("POST", members, "[[], {}, [1]]", 400, "no JSON object"),
        ("POST", members, b'{"remove": ["\xff"]}', 400, "no update"),
        ("POST", members, "", 400, "no JSON object"),
        ("DELETE", members, {"remove": ["1"]}, 400, "takes no body"),
        ("DELETE", PLAIN, None, 400, "needs the context"),
        ("PUT", PLAIN, "x" * (MIB + 1), 413, "limits.value_bytes"),
        ("PUT", PLAIN, iter([b"x" * MIB] * 20), 413, "limits.value_bytes"),
        ("PUT", PLAIN + "k" * 2048, "v", 400, "the key has 2049 bytes"),
        ("PUT", url("default", ""), "v", 400, "the key is empty"),
        ("PUT", PLAIN + "%", "v", 400, "%25"),
        ("PUT", PLAIN + "?really", "v", 400, "%3F"),
        ("PUT", PLAIN + "?w=4", "v", 400, "W = 4"),
        ("PUT", PLAIN + "?w=all", "v", 400, "no number"),
        ("PUT", url(""), "v", 400, "no name for a bucket"),
        ("PUT", url("missing"), "v", 404, "no bucket"),
        ("PATCH", PLAIN, "v", 405, "takes no PATCH"),
        ("GET", "/v1/buckets/set/keys?cursor=AAAAAA", None, 400, "cursor"),
        ("POST", "/dynamo.v1.Admin/CreateBucket", "", 404, "no such path"),
    ]:
        ask(method, path, body, status, says)
    for name, value, status in [
        ("Origin", "http://example.com", 403),
        ("Host", "localhost.example.com", 403),
        ("If-Match", "*", 400),
        ("Content-Encoding", "gzip", 400),
        ("Dynamo-Context", context, 400),
        ("Dynamo-Cluster", "another", 409),
    ]:
        ask("PUT", PLAIN, "v", status, headers={name: value})
    assert [exchange("GET", path, headers={"Host": "[::1]:1"}) for path in [PLAIN, members, entries, counter]] == before


def listing():
    (FILES / "many").write_text("".join(f'{{"key": "n{number}", "counter": 0}}\n' for number in range(1500)))
    dynamo("import", FILES / "many", "--bucket=counter")
    pages = [{"cursor": "", "keys": []}]
    while pages[-1]["cursor"] is not None:
        pages.append(ask("GET", f"/v1/buckets/counter/keys?prefix=n&cursor={pages[-1]['cursor']}", node=len(pages) % 3))
    assert len(pages) > 2 and sorted(int(key[1:]) for page in pages for key in page["keys"]) == list(range(1500))


def outcomes():
    os.kill(NODES[2]["pid"], signal.SIGSTOP)
    statuses = [exchange("POST", url("counter", "c") + "?w=3", {"increment": 1})[0]]
    local("kill-node", NODES[2]["id"])
    while statuses[-1] != 503:
        statuses.append(exchange("POST", url("counter", "c") + "?w=3", {"increment": 1})[0])
    assert set(statuses) == {500, 503} and ask("GET", url("counter", "c"))["counter"] == str(statuses.count(500))


def roles():
    def curl(role, method, path, *more):
        line = ["curl", "-sS", "--noproxy", "*", "--cacert", AUTHORITY, "-w", "%{http_code} %{http_version}", *more]
        line += [f"-H{name}: {value}" for name, value in token(role).items()]
        return subprocess.check_output([*line, "-X", method, f"https://{NODES[0]['endpoint']}{path}"], text=True)

    expected = {"client": [200, 200, 403], "read": [403, 200, 403], "list": [403, 200, 200], "none": [401] * 3}
    for role, statuses in expected.items():
        for (method, path), status in zip([("PUT", PLAIN), ("GET", PLAIN), ("GET", PLAIN[:-2])], statuses, strict=True):
            ask(method, path, status=status, headers=token(role))
            assert curl(role, method, path).endswith(f"{status} 2")
    for method in ["POST", "DELETE"]:
        ask(method, PLAIN, status=403, headers=token("read"))
    certificate = ["--cert", AUTHORITY.with_name("owner.pem")]
    assert curl("none", "PUT", url("default", "big"), "-d", "x" * 99_999, "--http1.1", *certificate).endswith("200 1.1")
    assert json.loads(curl("none", "GET", url("default", "big"), *certificate)[:-5])["values"] == ["x" * 99_999]


def slow_clients():
    """The node has room for one large body and for one large answer."""

    def sending(data):
        connection = socket.socket()
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        connection.settimeout(PATIENCE_S)
        connection.connect(("127.0.0.1", int(NODES[0]["endpoint"].rpartition(":")[2])))
        connection.sendall(data)
        return connection

    big = url("default", "big")
    ask("PUT", big, b"\0" * MIB)
    upload = f"PUT {PLAIN} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {MIB}\r\n\r\n".encode() + b"x" * (MIB - 1)
    uploads = [sending(upload) for _ in range(4)]
    ask("PUT", url("default", "small"), "v")
    assert {connection.recv(12) for connection in uploads} == {b"HTTP/1.1 408", b"HTTP/1.1 503"}
    ask("GET", PLAIN, status=404)

    stream = h2.connection.H2Connection()
    stream.initiate_connection()
    stream.send_headers(1, {":method": "GET", ":path": big, ":scheme": "http", ":authority": "localhost"}.items(), True)
    for request in [f"GET {big} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode() * 4, stream.data_to_send()]:
        with sending(request) as stalled:
            received = b""
            while b"u0000" not in received:
                received += stalled.recv(1000)
            ask("GET", big, status=503, says="limits.http_memory_mib")
            ask("GET", url("default", "small"))
            until("the node gives up the stalled answer", lambda: exchange("GET", big)[0] == 200)


def pages():
    """Runs the examples as they are written, and compares what they print with the block that follows them."""
    programs = {"sh": ["bash", "-ec"], "python": [sys.executable, "-c"]}
    os.environ["PATH"] = f"{Path(os.environ['DYNAMO']).parent}:{os.environ['PATH']}"
    text = Path("../../docs/using/BUCKETS.md").read_text()
    examples = re.findall(r"```(\w+)\n((?:(?!```).)*)```\n\n```text\n(.*?)```", text, re.DOTALL)
    assert {language for language, _, _ in examples} == set(programs)
    for language, code, expected in examples:
        code = code.replace("localhost:7400", NODES[0]["endpoint"])
        printed = subprocess.check_output([*programs[language], code], text=True)
        assert re.fullmatch(re.escape(expected).replace(r"\.\.\.", ".*"), printed), (code, printed)
