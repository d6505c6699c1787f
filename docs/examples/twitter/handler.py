"""Fills the timelines, as a Lambda function behind a trigger. README.md says how to run it."""

import json
import os
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

import boto3
from twitter import Twitter

db = boto3.resource("dynamodb", endpoint_url=os.environ["AWS_ENDPOINT_URL_DYNAMODB"])
twitter = Twitter(db.Table(os.environ["TWITTER_TABLE"]))


def lambda_handler(event: dict[str, Any], context: object) -> dict[str, Any]:
    for record in event["Records"]:
        twitter.fan_out(record)
    return {}


class Runtime(BaseHTTPRequestHandler):
    """Does what Lambda's runtime interface emulator does in AWS's images. An exception fails the batch."""

    def do_POST(self) -> None:
        event = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        answer = json.dumps(lambda_handler(event, None)).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)


if __name__ == "__main__":
    HTTPServer((os.environ.get("HOST", "127.0.0.1"), int(os.environ.get("PORT", "9000"))), Runtime).serve_forever()
