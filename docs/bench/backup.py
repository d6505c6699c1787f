#!/usr/bin/env python3
"""Measures backups and a restore, and prints a line of JSON for each step. `docs/bench/run backup` calls it.

Three nodes, MinIO (from .ci/s3) and the command share this machine. Each record has 1 KiB of random base64, so it
compresses to three quarters at best. The steps:

copy       curl uploads the file of all records to S3, and downloads it into a synced file
full       the first backup
increment  the next one, after a random 1 % of the records were replaced
clients    requests at a fixed rate, half of them writes: without a backup, then while full backups run
restore    the second backup goes into a new cluster, and a sample of the records is checked
"""
import argparse, base64, contextlib, json, os, random, signal, socket, subprocess, sys, tempfile, time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PORT, S3_PORT = 27500, 27590
S3, KEY, SECRET, URL = f"http://127.0.0.1:{S3_PORT}", "bench", "bench-secret", "s3://bench/backups"
# None of the user's AWS settings or proxies.
ENV = {"PATH": os.environ["PATH"], "DYNAMO_ENDPOINT": f"127.0.0.1:{PORT}", "AWS_ENDPOINT_URL": S3,
       "AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_EC2_METADATA_DISABLED": "true",
       "MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET, "MINIO_UPDATE": "off", "MINIO_CALLHOME_ENABLE": "off",
       "MINIO_BROWSER": "off"}
CURL = ["curl", "-q", "-sSf", "--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{KEY}:{SECRET}",
        "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
# How long the nodes get to finish their compactions before a step, in seconds.
SETTLE = 30


def run(*words):
    ended = subprocess.run(list(map(str, words)), env=ENV, capture_output=True, text=True)
    if ended.returncode:
        sys.exit(f"{' '.join(ended.args)}: {ended.stderr}")
    return ended.stdout


@contextlib.contextmanager
def background(*words, stdout=subprocess.DEVNULL):
    process = subprocess.Popen(list(map(str, words)), env=ENV, stdout=stdout, stderr=subprocess.DEVNULL)
    try:
        yield process
    finally:
        process.send_signal(signal.SIGTERM)
        process.wait()


def until(process, is_ready):
    while not is_ready():
        if process.poll() is not None:
            sys.exit(f"{' '.join(process.args)} did not start")
        time.sleep(0.1)


@contextlib.contextmanager
def step(what):
    """Times a block, and prints the row that it fills."""
    row, began = {"what": what}, time.monotonic()
    yield row
    print(json.dumps(row | {"seconds": round(time.monotonic() - began, 3)}), flush=True)


def write_records(path, numbers):
    with open(path, "wb") as file:
        for number in numbers:
            file.write(b'{"id":"%016d","data":"%s"}\n' % (number, base64.b64encode(os.urandom(742))[:989]))


class Bench:
    def __init__(self, chosen, work):
        self.chosen, self.work, self.pids = chosen, work, []

    def dynamo(self, *words):
        return json.loads(run(self.chosen.dynamo, *words, "-o", "json"))

    @contextlib.contextmanager
    def s3(self):
        socket.create_server(("127.0.0.1", S3_PORT)).close()  # Fails if another server has the port.
        minio = subprocess.check_output(ROOT / ".ci/s3", text=True).strip()
        with background(minio, "server", "--address", f"127.0.0.1:{S3_PORT}", self.work / "s3") as server:
            create = [*CURL, "-X", "PUT", f"{S3}/bench"]
            until(server, lambda: not subprocess.run(create, env=ENV, capture_output=True).returncode)
            yield

    @contextlib.contextmanager
    def cluster(self, name):
        described = self.work / name / "cluster.json"
        with background(self.chosen.dynamo, "local", "--nodes", 3, "--port", PORT, "--dir", described.parent) as local:
            until(local, described.exists)
            self.pids = [node["pid"] for node in json.loads(described.read_text())["nodes"]]
            yield

    def settle(self):
        """Waits until the nodes use less than a fifth of a core. Returns whether they do."""
        def cpu_seconds():
            fields = (Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in self.pids)
            return sum(int(field[11]) + int(field[12]) for field in fields) / os.sysconf("SC_CLK_TCK")

        for _ in range(SETTLE):
            before = cpu_seconds()
            time.sleep(1)
            if cpu_seconds() - before < 0.2:
                return True
        return False

    def copy(self, records):
        copy, length = self.work / "copy", records.stat().st_size
        run("sync", records)
        with step("upload") as row:
            run(*CURL, "--upload-file", records, f"{S3}/bench/copy")
            row["written_bytes"] = length
        with step("download") as row:
            run(*CURL, "--output", copy, f"{S3}/bench/copy")
            run("sync", copy)
        copy.unlink()

    def backup(self, name):
        settled = self.settle()
        with step(name) as row:
            made = self.dynamo("backup", "create", "--to", URL, "--id", name)
            row |= {key: value for key, value in made.items() if key.endswith(("keys", "bytes"))} | {"settled": settled}

    def clients(self, during):
        # The clients have a bucket of their own, so that their writes leave no siblings.
        load = [self.chosen.dynamo, "bench", "--bucket", "clients", "--keys", min(self.chosen.keys, 10_000),
                "--rate", self.chosen.rate, "--concurrency", 64, "--warmup", "2s", "--duration", self.chosen.seconds,
                "-o", "json", *(["--no-preload"] if during else [])]
        with step("clients") as row, background(*load, stdout=subprocess.PIPE) as clients:
            while during and clients.poll() is None:
                with background(self.chosen.dynamo, "backup", "create", "--to", f"{URL}-busy", "--full") as backup:
                    while clients.poll() is None and backup.poll() is None:
                        time.sleep(0.05)
                    if backup.poll():
                        sys.exit("a backup beside the clients failed")
            found = json.load(clients.stdout)
            row |= {"during_backup": during, "rate": self.chosen.rate, "errors": found["errors"]}
            row |= {f"{part}_ms": found["all"][f"{part}_us"] / 1000 for part in ("p50", "p99", "p999")}

    def measure(self):
        records, changes, keys = self.work / "records.jsonl", self.work / "changes.jsonl", self.chosen.keys
        write_records(records, range(keys))
        write_records(changes, random.Random(1).sample(range(keys), max(keys // 100, 1)))
        self.copy(records)
        with self.cluster("first"):
            with step("load"):
                self.dynamo("load", records, "--key-field", "id", "--concurrency", 512)
            records.unlink()
            self.backup("full")
            self.dynamo("load", changes, "--key-field", "id", "--replace")
            self.backup("increment")
            self.dynamo("bucket", "create", "clients", "--mode", "last-write-wins")
            self.clients(during=False)
            self.clients(during=True)
        with self.cluster("second"):
            with step("restore") as row:
                row |= self.dynamo("backup", "restore", "--from", URL)["restored"]
            assert row["keys"] == keys, row
            self.dynamo("verify", changes, "--key-field", "id")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--dynamo", type=Path, required=True, help="the program")
    parser.add_argument("--keys", type=int, default=1 << 20)
    parser.add_argument("--rate", type=int, default=500, help="the clients' requests a second")
    parser.add_argument("--seconds", type=int, default=20, help="how long the clients are measured, each time")
    chosen = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="dynamo-bench-backup-") as work:
        ENV["HOME"] = work
        bench = Bench(chosen, Path(work))
        with bench.s3():
            bench.measure()


if __name__ == "__main__":
    main()
