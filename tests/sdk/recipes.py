"""The recipes of docs/using/RECIPES.md, each through kills. tests/clients/main.rs has put their programs into FILES."""

import json
import os
import re
import subprocess
import urllib.request
from contextlib import ExitStack
from pathlib import Path

import boto3
from kcl import JAVA
from recovery import minio
from streams import STREAM, THINGS
from support import FILES, FRONT, NODES, client, create, dynamo, key, local, running, until


def recipe(name):
    page = Path("../../docs/using/RECIPES.md").read_text()
    return page.split(f"```hcl {name}\n")[1].split("```")[0].replace("http://127.0.0.1:65500", FRONT)


def each_node_dead():
    for number in range(1, len(NODES) + 1):
        local("kill-node", f"node-{number}")
        yield number
        local("restart-node", f"node-{number}")


def vault():
    first = int((FILES / "port").read_text())
    second, token = first + 2, ""

    def call(port, path, body=None):
        data = body and json.dumps(body).encode()
        request = urllib.request.Request(f"http://127.0.0.1:{port}/v1/{path}", data, {"X-Vault-Token": token})
        return json.loads(urllib.request.urlopen(request).read() or "null")

    def answers(port, path):
        try:
            return call(port, path)
        except OSError:
            return None

    def start(port):
        own = f'listener "tcp" {{\naddress = "127.0.0.1:{port}"\ntls_disable = true\n}}\ndisable_mlock = true\n'
        own += f'api_addr = "http://127.0.0.1:{port}"\ncluster_addr = "https://127.0.0.1:{port + 1}"\n'
        (FILES / f"{port}.hcl").write_text(recipe("vault") + own)
        server = stack.enter_context(running(FILES / "bin/vault", "server", f"-config={FILES}/{port}.hcl"))
        until("Vault has started", lambda: answers(port, "sys/seal-status"))
        return server

    with ExitStack() as stack:
        active, _ = start(first), start(second)
        secrets = call(first, "sys/init", {"secret_shares": 1, "secret_threshold": 1})
        token = secrets["root_token"]
        for port in [first, second]:
            call(port, "sys/unseal", {"key": secrets["keys"][0]})
            until("the first server is active", lambda: answers(first, "sys/health"))
        call(first, "sys/mounts/shop", {"type": "kv"})
        for number in each_node_dead():
            call(first, f"shop/{number}", {"value": number})
            assert not call(second, "sys/leader")["is_self"]
        active.kill()
        until("the second server takes over", lambda: answers(second, "sys/health"))
        assert [call(second, f"shop/{number}")["data"]["value"] for number in [1, 2, 3]] == [1, 2, 3]


def opentofu():
    def tofu(*words):
        return subprocess.run([FILES / "bin/tofu", *words], cwd=FILES, capture_output=True, text=True, check=False)

    waits = 'provisioner "local-exec" {\ncommand = "touch began; cat go"\n}'
    os.mkfifo(FILES / "go")
    dynamo("table", "create", "locks", "--partition-key", "LockID:S")
    with minio():
        s3 = os.environ["AWS_ENDPOINT_URL"]
        boto3.client("s3", endpoint_url=s3).create_bucket(Bucket="states")
        backend = recipe("opentofu").replace("http://127.0.0.1:9000", s3)
        (FILES / "main.tf").write_text(f'{backend}resource "terraform_data" "slow" {{\n{waits}\n}}\n')
        os.environ.update(HOME=str(FILES), TF_INPUT="0", AWS_ENDPOINT_URL_DYNAMODB=FRONT)
        assert (ended := tofu("init")).returncode == 0, ended
        with running(FILES / "bin/tofu", "apply", "-auto-approve", cwd=FILES) as holder:
            until("the first run has the lock", (FILES / "began").exists)
            for _ in each_node_dead():
                assert "ConditionalCheckFailedException" in tofu("plan").stderr
            local("kill-node", "node-1")
            (FILES / "go").write_text("now")
            assert holder.wait() == 0
        assert (ended := tofu("plan", "-detailed-exitcode")).returncode == 0, ended


def kcl():
    db, written = boto3.client("dynamodb", endpoint_url=FRONT), []
    create(client(), **STREAM)
    arn = db.describe_table(**THINGS)["Table"]["LatestStreamArn"]

    def seen(name):
        return re.findall(r"change-\d+", (FILES / name).read_text())

    def go_on(name):
        for _ in range(10):
            written.append(f"change-{len(written)}")
            db.put_item(**THINGS, Item=key("p", written[-1]))
        until(f"{name} catches up", lambda: written[-1] in seen(name), patience_s=300)

    def start(name):
        out = stack.enter_context((FILES / name).open("w"))
        return stack.enter_context(running(*JAVA, name, FRONT, arn, stdout=out, cwd=FILES))

    with ExitStack() as stack:
        first = start("first")
        go_on("first")
        for _ in each_node_dead():
            go_on("first")
        first.kill()
        start("second")
        go_on("second")
    assert list(dict.fromkeys(seen("first") + seen("second"))) == written
    assert written[0] not in seen("second"), "the checkpoints are lost"
