"""Fixtures that run real nodes: docs/using/TESTING.md."""

import json
import subprocess
import time

import boto3
import pytest


def connect(url):
    keys = {"aws_access_key_id": "test", "aws_secret_access_key": "test"}
    return boto3.resource("dynamodb", endpoint_url=url, region_name="us-east-1", **keys)


@pytest.fixture
def db():
    """An empty database for each test."""
    command = ["dynamo", "sandbox", "--port", "0", "--exit-with-parent", "-o", "json"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as sandbox:
        try:
            yield connect(json.loads(sandbox.stdout.readline())["dynamodb"])
        finally:
            sandbox.terminate()


@pytest.fixture
def five_nodes(tmp_path, monkeypatch):
    """A cluster. The test runs in its folder, so that `dynamo local kill-node` finds it."""
    monkeypatch.chdir(tmp_path)
    description = tmp_path / ".dynamo" / "cluster.json"
    with subprocess.Popen(["dynamo", "local", "--nodes", "5", "--port", "7600"]) as cluster:
        try:
            while not description.exists():
                assert cluster.poll() is None, "the cluster did not start"
                time.sleep(0.1)
            yield connect(json.loads(description.read_text())["dynamodb"])
        finally:
            cluster.terminate()
