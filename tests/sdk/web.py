"""A client of the HTTP API. It compares each answer, and each update that succeeds, with the OpenAPI file."""

import functools
import http.client
import json
import re
import ssl
from urllib.parse import quote

from jsonschema import Draft202012Validator
from support import CLUSTER, FILES, NODES, PATIENCE_S, dynamo

AUTHORITY = CLUSTER / "tls/ca.pem"


def token(role):
    return {"Authorization": "Bearer " + (FILES / role).read_text()} if (FILES / role).exists() else {}


def exchange(method, path, body=None, headers=None, node=0):
    kind, options = http.client.HTTPConnection, {}
    if AUTHORITY.exists():
        kind, options = http.client.HTTPSConnection, {"context": ssl.create_default_context(cafile=AUTHORITY)}
        options["context"].set_alpn_protocols(["http/1.1"])
    connection = kind(NODES[node]["endpoint"], timeout=PATIENCE_S, **options)
    connection.request(method, path, json.dumps(body) if isinstance(body, dict) else body, headers or {})
    answer = connection.getresponse()
    assert answer.headers["content-type"] == "application/json"
    return answer.status, json.load(answer)


def closed(node):
    """The same schemas, which refuse members that they do not describe."""
    if not isinstance(node, dict):
        return node
    strict = {"additionalProperties": False} if node.get("type") == "object" else {}
    return strict | {name: closed(part) for name, part in node.items()}


@functools.cache
def api():
    return closed(exchange("GET", "/v1/openapi.json", headers=token("read"))[1])


def conforms(document, description):
    schema = description["content"]["application/json"]["schema"]
    Draft202012Validator(schema | {"components": api()["components"]}).validate(document)


def ask(method, path, body=None, status=200, says="", **more):
    found, document = exchange(method, path, body, **more)
    assert found == status and says in document.get("message", ""), (method, path[:80], found, document)
    operation = {"responses": {}}
    for template, item in api()["paths"].items():
        if re.fullmatch(template.format(bucket="[^/]*", key=".*"), path.partition("?")[0]):
            operation = item.get(method.lower(), operation)
    conforms(document, operation["responses"].get(str(status), api()["components"]["responses"]["Error"]))
    if isinstance(body, dict) and status == 200:
        conforms(body, operation["requestBody"])
    if "message" in document and status != 500:
        assert "nothing was" in document["message"], document
    return document


def url(bucket, key="k"):
    return f"/v1/buckets/{bucket}/keys/{quote(key, safe='')}"


def buckets(*modes):
    """Each has the name of its mode."""
    for mode in modes:
        dynamo("bucket", "create", mode, "--mode", mode)
