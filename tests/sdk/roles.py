"""Roles, their sessions and the policies of tables, as the commands make them and the SDKs use them."""

import base64
import json
import os
import re
import subprocess
import sys
import time
from contextlib import ExitStack

import boto3
from botocore.exceptions import ClientError
from support import CLUSTER, FILES, NODES, client, create, dynamo, expect, key, outcome, running, until

KEYS, AUTHORITY = FILES / "keys", CLUSTER / "tls/ca.pem"
DENIED, UNKNOWN = "AccessDeniedException", "UnrecognizedClientException"
THINGS = "arn:aws:dynamodb:*:*:table/things"
SUBJECT = "system:serviceaccount:shop:web"
if AUTHORITY.exists():
    os.environ["AWS_CA_BUNDLE"] = str(AUTHORITY)


def policy(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def allow(action, resource="*", **more):
    return {"Effect": "Allow", "Action": action, "Resource": resource, **more}


def saved(name, text, encoding="utf-8"):
    (FILES / ".new").write_text(text, encoding)
    return (FILES / ".new").replace(FILES / name)


def access(*words):
    return json.loads(dynamo("access", *words, "--keys", KEYS, "-o", "json"))


def each_node(credentials, **more):
    return [client(node, **credentials, **more) for node in range(len(NODES))]


def all_give(expected, credentials, operation, **parameters):
    for db in each_node(credentials):
        until(f"{operation}: {expected}", lambda db=db: outcome(getattr(db, operation), **parameters) == expected)


def owner():
    """The credentials of a new key with all rights, which the commands use too."""
    made = access("add-key", "dev", "--read", "*", "--write", "*", "--manage", "*")
    credentials = {"aws_access_key_id": made["id"], "aws_secret_access_key": made["secret"]}
    os.environ.update({name.upper(): value for name, value in credentials.items()})
    os.environ["DYNAMO_DYNAMODB_ENDPOINT"] = NODES[0]["dynamodb"]
    all_give("ok", credentials, "list_tables")
    return credentials


def assume(signer, arn, **more):
    sts = client(service="sts", **signer)
    until("the role is loaded", lambda: outcome(sts.assume_role, RoleArn=arn, RoleSessionName="test") == "ok")
    given = sts.assume_role(RoleArn=arn, RoleSessionName="test", **more)["Credentials"]
    names = {"aws_access_key_id": "AccessKeyId", "aws_secret_access_key": "SecretAccessKey"}
    return {name: given[member] for name, member in (names | {"aws_session_token": "SessionToken"}).items()}


def is_audited(**wanted):
    logs = "".join(log.read_text() for log in CLUSTER.glob("nodes/*/log"))
    lines = [json.loads(line)["fields"] for line in logs.splitlines() if "dynamo_node::audit" in line]
    return any(wanted.items() <= line.items() for line in lines)


def tenants():
    dev = owner()
    create(client(**dev))
    own_keys = {"ForAllValues:StringLike": {"dynamodb:LeadingKeys": "${aws:PrincipalTag/tenant}#*"}}
    text = policy(allow("dynamodb:*", THINGS, Sid="Own", Condition=own_keys))
    file = saved("tenant.json", text.replace(", ", ",\r\n"), "utf-16")
    role = ["add-role", "tenant", "--policy", file, "--trust", "key:dev", "--session-tag", "tenant"]
    arn = access(*role)["arn"]
    tags = [{"Key": "tenant", "Value": "acme"}]
    acme = assume(dev, arn, Tags=tags)

    all_give("ok", acme, "put_item", TableName="things", Item=key("acme#1"))
    all_give(DENIED, acme, "get_item", TableName="things", Key=key("other#1"))
    all_give(DENIED, acme, "scan", TableName="things")
    identity = client(2, service="sts", **acme).get_caller_identity()
    assert identity["Arn"] == "arn:aws:sts::000000000000:assumed-role/tenant/test", identity
    until("the audit log", lambda: is_audited(event="denied", caller="role:tenant", session="test", subject="key:dev"))
    assert is_audited(event="session", caller="key:dev", detail="role=tenant session=test tags=tenant")
    expect(UNKNOWN, client(**acme | {"aws_session_token": "made-up"}).list_tables)
    expect("InvalidSignatureException", client(**acme | {"aws_secret_access_key": "x" * 40}).list_tables)
    reader = client(**assume(dev, arn, Tags=tags, Policy=policy(allow("dynamodb:GetItem"))))
    expect("ok", reader.get_item, TableName="things", Key=key("acme#1"))
    expect(DENIED, reader.put_item, TableName="things", Item=key("acme#1"))

    for caller in (["--role", "tenant"], ["--role", "tenant", "--keys", KEYS], ["--policy", file]):
        check = ["policy", "check", "GetItem", "things", *caller, "--tag", "tenant=acme", "--partition-key"]
        assert dynamo(*check, "acme#1") == "allowed: statement 1 (Own) of the caller's policy allows it\n"
        assert "a condition on dynamodb:LeadingKeys, which does not hold" in dynamo(*check, "other#1", code=1)
    dynamo("policy", "check", "GetItem", "things", "--role", "tennant", code=2, says="has no role tennant")
    check = ["policy", "check", "DeleteTable", "things", "--policy", file, "--tag", "tenant=acme"]
    assert "names none" in dynamo(*check, "--partition-key", "acme#1", code=1)

    dynamo("access", "remove", "tenant", "--keys", KEYS)
    saved("tenant.json", text.replace("Own", "Edited"))
    access(*role)
    all_give("ok", assume(dev, arn, Tags=tags), "put_item", TableName="things", Item=key("acme#1"))
    all_give(UNKNOWN, acme, "put_item", TableName="things", Item=key("acme#1"))


def tables():
    dev = owner()
    db = client(**dev)
    create(db)
    db.put_item(TableName="things", Item=key())
    guard = policy({"Effect": "Deny", "Principal": "*", "Action": "dynamodb:DeleteItem", "Resource": THINGS})
    described = json.loads(dynamo("table", "describe", "things", "-o", "json"))
    plain = saved("plain.json", json.dumps(described))
    described["Table"]["ResourcePolicy"] = guard
    dynamo("table", "apply", "--from", saved("guarded.json", json.dumps(described)), "--yes")
    all_give(DENIED, dev, "delete_item", TableName="things", Key=key("missing"))
    dynamo("table", "apply", "--from", plain, "--yes")
    assert guard in dynamo("table", "describe", "things")
    assert "the table's policy denies" in dynamo("policy", "check", "DeleteItem", "things", "--access-key=dev", code=1)

    for name, port in [("by-api", "dynamodb"), ("by-grpc", "endpoint")]:
        dynamo("export", "--table", "things", FILES / f"{name}.jsonl", "--endpoint", NODES[0][port])
        dynamo("import", FILES / f"{name}.jsonl", "--table", name, "--endpoint", NODES[0][port])
        all_give(DENIED, dev, "delete_item", TableName=name, Key=key("missing"))
        assert guard.replace("things", name) in dynamo("table", "describe", name)
    ends = ["--from", NODES[0]["dynamodb"], "--to", NODES[1]["dynamodb"], "--state", FILES / "move"]
    dynamo("copy", "--table", "things=moved", *ends, "--yes")
    all_give(DENIED, dev, "delete_item", TableName="moved", Key=key("missing"))

    arn = described["Table"]["TableArn"]
    lock = guard.replace("DeleteItem", "*")
    db.put_resource_policy(ResourceArn=arn, Policy=lock, ConfirmRemoveSelfResourceAccess=True)
    all_give(DENIED, dev, "delete_resource_policy", ResourceArn=arn)
    assert "dynamodb:*" in dynamo("policy", "remove", "things")
    all_give("ok", dev, "delete_item", TableName="things", Key=key())


def encoded(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def openssl(*words, given=b""):
    return subprocess.run(["openssl", *map(str, words)], input=given, capture_output=True, check=True).stdout


def web_role(text, *more):
    """Plays an issuer. Returns the variables of a pod that has the role `web`."""
    private = FILES / "issuer.key"
    openssl("genrsa", "-out", private, 2048)
    modulus = bytes.fromhex(openssl("rsa", "-in", private, "-noout", "-modulus").decode().partition("=")[2])
    public = {"kty": "RSA", "alg": "RS256", "n": encoded(modulus), "e": "AQAB"}
    saved("keys/issuer.jwks.json", json.dumps({"keys": [public]}))
    saved("keys/issuer", "issuer = https://issuer.example\naudience = shop\npublic_keys = issuer.jwks.json\n")
    claims = {"iss": "https://issuer.example", "aud": ["shop"], "sub": SUBJECT, "exp": int(time.time()) + 3600}

    def sign(bits):
        signed = ".".join(encoded(json.dumps(part).encode()) for part in ({"alg": f"RS{bits}"}, claims))
        return f"{signed}.{encoded(openssl('dgst', f'-sha{bits}', '-sign', private, given=signed.encode()))}"

    token = sign(256)
    trust = ["--issuer", "https://issuer.example", "--trust-subject", SUBJECT]
    arn = access("add-role", "web", "--policy", saved("web.json", text), *trust, *more)["arn"]
    call = {"RoleArn": arn, "RoleSessionName": "test", "WebIdentityToken": token}
    exchange = client(service="sts").assume_role_with_web_identity
    until("the role is loaded", lambda: outcome(exchange, **call) == "ok")
    expect("InvalidIdentityToken", exchange, **call | {"WebIdentityToken": sign(512)})
    return {"AWS_ROLE_ARN": arn, "AWS_WEB_IDENTITY_TOKEN_FILE": str(saved("token", token))}


def web_identity():
    create(client(**owner()))
    reads = allow(["dynamodb:GetItem", "dynamodb:PartiQLSelect"])
    pod = web_role(policy(reads, allow("bucket:*Key", "arn:aws:bucket:::carts")))
    until("the audit log", lambda: is_audited(event="session", subject=SUBJECT, detail="role=web session=test"))

    # The variables have other keys, as they do in an application that also uses AWS.
    settings = f"role_arn = {pod['AWS_ROLE_ARN']}\nweb_identity_token_file = {FILES / 'token'}\n"
    config = saved("config", f"[profile dynamo]\n{settings}endpoint_url = {NODES[0]['dynamodb']}\n")
    os.environ["AWS_CONFIG_FILE"] = str(config)
    db = boto3.Session(profile_name="dynamo").client("dynamodb")
    db.get_item(TableName="things", Key=key())
    try:
        db.put_item(TableName="things", Item=key())
    except ClientError as error:
        assert "role/web is not authorized to perform: dynamodb:PutItem" in str(error), error
    else:
        raise AssertionError("the role may only read")

    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        del os.environ[name]
    os.environ.update(pod)
    dynamo("sql", "SELECT * FROM things", "--tls-ca", AUTHORITY)
    dynamo("table", "delete", "things", "--yes", "--tls-ca", AUTHORITY, code=2, says="role/web is not authorized")

    for bucket in ("carts", "other"):
        dynamo("bucket", "create", bucket, "--profile", CLUSTER / "profile.json")
    token = ["--tls-ca", AUTHORITY, "--token-file", FILES / "token"]
    dynamo("put", "alice", "milk", "--bucket", "carts", *token)
    assert dynamo("get", "alice", "--bucket", "carts", *token).strip() == "milk"
    dynamo("get", "alice", "--bucket", "other", *token, code=2, says="bucket:ReadKey on the bucket other")
    dynamo("list", "--bucket", "carts", *token, code=2, says="bucket:ListKeys")
    dynamo("export", "--table", "things", FILES / "things.jsonl", *token, code=2)
    url = f"https://{NODES[0]['endpoint']}/v1/buckets"
    curl = ["curl", "-s", "--cacert", AUTHORITY, "-H", f"Authorization: Bearer {(FILES / 'token').read_text()}"]
    for bucket, says in [("carts", "milk"), ("other", "is not authorized")]:
        assert says in subprocess.check_output([*curl, f"{url}/{bucket}/keys/alice"], text=True)

    # Without any role for buckets, the port would ask for a certificate again.
    trust = ["--issuer", "https://issuer.example", "--trust-subject", f"{SUBJECT}2"]
    access("add-role", "web2", "--policy", FILES / "web.json", *trust)
    dynamo("access", "remove", "web", "--keys", KEYS)
    status = [*curl, "-o", "/dev/null", "-w", "%{http_code}", f"{url}/carts/keys/alice"]
    until("the token ends with its role", lambda: subprocess.check_output(status) == b"401")


def sdks():
    partition_key = {"AttributeName": "p"}
    client(**owner()).create_table(
        TableName="things",
        KeySchema=[partition_key | {"KeyType": "HASH"}],
        AttributeDefinitions=[partition_key | {"AttributeType": "S"}],
        BillingMode="PAY_PER_REQUEST",
    )
    pod = web_role(policy(allow(["dynamodb:PutItem", "dynamodb:GetItem"])), "--max-session-seconds", "60")
    endpoint, store = NODES[0]["dynamodb"], FILES / "trust.p12"
    pod |= {"TABLE": "things", "AWS_ENDPOINT_URL_STS": endpoint, "NODE_EXTRA_CA_CERTS": str(AUTHORITY)}
    pod |= {name: value for name, value in os.environ.items() if not re.search("ACCESS_KEY|SHARED_CRED", name)}
    keytool = ["keytool", "-importcert", "-noprompt", "-file", AUTHORITY, "-keystore", store, "-storepass", "public"]
    subprocess.run(keytool, check=True)
    trust = [f"-Djavax.net.ssl.trustStore={store}", "-Djavax.net.ssl.trustStorePassword=public"]
    apps = {
        "python": [sys.executable, "app.py"],
        "javascript": ["node", "app.mjs"],
        "go": ["./app-go"],
        "java": ["java", *trust, "-cp", ".:lib/*", "App"],
    }

    def sessions(name):
        log = (FILES / name).read_text()
        counts = re.findall(r"(\d+) failed, (\d+) sessions", log)
        assert not counts or counts[-1][0] == "0", f"{name}: {log[-2000:]}"
        return int(counts[-1][1]) if counts else 0

    with ExitStack() as stack:
        for name, words in apps.items():
            log = stack.enter_context((FILES / name).open("w"))
            stack.enter_context(running(*words, env=pod, cwd=FILES / "apps", stdout=log))
        until("each has a session", lambda: all(map(sessions, apps)))
        old = (KEYS / "sealing-keys").read_text().splitlines()[-1]
        saved("keys/sealing-keys", f"sealing_key = a-new-key-for-this-test\n{old}\n")
        before = {name: sessions(name) for name in apps}
        until("each has renewed its session", lambda: all(sessions(name) > before[name] for name in apps))
