"""Runs those of moto's DynamoDB tests that were verified on AWS against AWS_ENDPOINT_URL_DYNAMODB.

The working directory holds moto's `tests`. Exactly the tests in moto_failures.txt must fail, each for its reason.
"""

import inspect
import os
import pathlib
import sys
import types
import urllib.parse

import boto3
import pytest

from expectations import review

ENDPOINT = urllib.parse.urlsplit(os.environ["AWS_ENDPOINT_URL_DYNAMODB"])
S3 = urllib.parse.urlsplit(os.environ["AWS_ENDPOINT_URL"])
S3_KEYS = {name: os.environ[name.upper()] for name in ["aws_access_key_id", "aws_secret_access_key"]}


def allow_only_the_endpoint(event, arguments):
    """Ends the run before a client reaches, or even looks up, another address."""
    if event in ("socket.getaddrinfo", "socket.connect"):
        address = arguments[1] if event == "socket.connect" else arguments
        if tuple(address[:2]) not in [(url.hostname, url.port) for url in [ENDPOINT, S3]]:
            raise KeyboardInterrupt(f"a test tried to reach {address}")


def use_other_servers():
    """In its server mode, moto sends all services to one endpoint. S3 is MinIO here, and there is no STS."""
    plain = boto3.Session.client

    def client(session, service, *more, **named):
        if service == "sts":
            return types.SimpleNamespace(get_caller_identity=lambda: {"Account": "000000000000"})
        own = {"endpoint_url": S3.geturl(), **S3_KEYS} if service == "s3" else {}
        return plain(session, service, *more, **named | own)

    boto3.Session.client = client


class Results:
    """A plugin for pytest that chooses the tests and notes their errors."""

    def __init__(self):
        self.errors = {}

    def pytest_collection_modifyitems(self, items):
        def is_verified(item):
            return item.get_closest_marker("aws_verified") or "aws_verified(" in inspect.getsource(item.function)

        items[:] = filter(is_verified, items)

    def pytest_runtest_makereport(self, item, call):
        name = item.nodeid.rpartition("/")[2]
        self.errors.setdefault(name, "")
        if call.excinfo:
            self.errors[name] += call.excinfo.exconly()


def main():
    sys.addaudithook(allow_only_the_endpoint)
    use_other_servers()
    os.environ.pop("MOTO_TEST_ALLOW_AWS_REQUEST", None)
    os.environ.update(TEST_SERVER_MODE="true", TEST_SERVER_MODE_ENDPOINT=ENDPOINT.geturl(), MOTO_CALL_RESET_API="false")
    files = sorted(pathlib.Path("tests/test_dynamodb").rglob("test_*.py"))
    files = [str(file) for file in files if "aws_verified" in file.read_text()]
    results = Results()
    options = ["-qq", "--tb=no", "-rE", "-Wignore", "--rootdir=.", "-p", "no:cacheprovider"]
    status = pytest.main(options + files, plugins=[results])

    problems = review(results.errors, "moto_failures.txt")
    if status not in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED):
        problems.append(f"pytest ended with {status!r}")
    sys.exit("\n".join(problems) or None)


if __name__ == "__main__":
    main()
