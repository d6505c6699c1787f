"""Signatures, rights, the rotation of keys, and TLS."""

import gzip
import socket
import ssl
import zlib

from botocore import UNSIGNED

from support import CLUSTER, FILES, NODES, client, create, expect, key, metric, outcome, until

SECRET = "hunter2/hunter2+hunter2"
UNKNOWN, INVALID, DENIED = "UnrecognizedClientException", "InvalidSignatureException", "AccessDeniedException"


def section(name, rights="read = *\nwrite = *\nmanage = *", secret=SECRET):
    return f"[{name}]\naws_access_key_id = {name}\naws_secret_access_key = {secret}\n{rights}\n"


def save(name, text, encoding="utf-8"):
    (FILES / ".new").write_text(text, encoding)
    (FILES / ".new").replace(FILES / name)


def user(name, secret=SECRET, **more):
    return client(aws_access_key_id=name, aws_secret_access_key=secret, **more)


def becomes(expected, db):
    until(expected, lambda: outcome(db.list_tables) == expected)


def signatures():
    expect(UNKNOWN, user("admin").list_tables)
    save("admin", section("admin"))
    becomes("ok", user("admin"))
    expect("ok", user("admin", region_name="eu-central-1").list_tables)
    expect(UNKNOWN, user("admin", aws_session_token="any").list_tables)
    expect(INVALID, user("admin", SECRET + "x").list_tables)
    # The refusal reaches a client that is still sending.
    expect(UNKNOWN, user("other").put_item, TableName="things", Item={"v": {"S": "x" * 8_000_000}})

    def change_body(request, **_):
        request.body = request.body.replace(b"1", b"2")

    changed, unsigned = user("admin"), user("admin")
    changed.meta.events.register("before-send", change_body)
    expect(INVALID, changed.list_tables, Limit=1)
    unsigned.meta.events.register("choose-signer", lambda **_: UNSIGNED)
    expect("MissingAuthenticationTokenException", unsigned.list_tables)

    for path in ["/dynamodb", "/dynamodb/", "/a%20b/c:d//e/../f"]:
        expect("ok", user("admin", path=path).list_tables)
    # With this header, botocore signs the time in it, in the form of RFC 2822.
    expect("ok", sending({"Date": ""}).list_tables)
    compressed_bodies()
    for origin, allowed in [("https://shop.example", "https://shop.example"), ("https://other.example", None)]:
        headers = sending({"Origin": origin}).list_tables()["ResponseMetadata"]["HTTPHeaders"]
        assert headers.get("access-control-allow-origin") == allowed, headers


def sending(headers, pack=bytes, event="before-sign"):
    """The administrator's client, which adds headers to each request and packs its body."""

    def change(request, **_):
        for name, value in headers.items():
            request.headers[name] = value
        if event == "before-sign":
            request.data = pack(request.data)
        else:
            request.body = pack(request.body)
            request.headers["Content-Length"] = str(len(request.body))

    db = user("admin")
    db.meta.events.register(event, change)
    return db


def compressed_bodies():
    create(user("admin"))
    packers = [("gzip", gzip.compress), ("deflate", zlib.compress), ("deflate", lambda body: zlib.compress(body)[2:-4])]
    for number, (name, pack) in enumerate(packers):
        db, item = sending({"Content-Encoding": name}, pack), {**key(number), "v": {"S": "x" * 400_000}}
        db.put_item(TableName="things", Item=item)
        assert db.get_item(TableName="things", Key=key(number), ConsistentRead=True)["Item"] == item
        expect("RequestEntityTooLargeException", db.put_item, TableName="things", Item={"v": {"S": "x" * (16 << 20)}})
        # A signature covers the bytes as they are sent.
        expect(INVALID, sending({"Content-Encoding": name}, pack, "before-send").list_tables)


def rights():
    save("keys", section("admin") + section("shop", "read = orders, catalog-*\nwrite = orders\nmanage = shop-*"))
    admin, shop = user("admin"), user("shop")
    becomes("ok", admin)
    for table, read, write in [("orders", "ok", "ok"), ("catalog-1", "ok", DENIED), ("orders-2", DENIED, DENIED)]:
        create(admin, table)
        expect(read, shop.get_item, TableName=table, Key=key())
        expect(read, shop.scan, TableName=admin.describe_table(TableName=table)["Table"]["TableArn"])
        expect(read, shop.batch_get_item, RequestItems={table: {"Keys": [key()]}})
        expect(write, shop.put_item, TableName=table, Item=key())
        expect(write, shop.delete_item, TableName=table, Key=key())
        expect(DENIED, shop.delete_table, TableName=table)
    puts = [{"PutRequest": {"Item": key()}}]
    expect(DENIED, shop.batch_write_item, RequestItems={"orders": puts, "catalog-1": puts})
    assert admin.scan(TableName="orders", ConsistentRead=True)["Count"] == 0
    expect(DENIED, create, shop, "other")
    create(shop, "shop-1")
    shop.delete_table(TableName="shop-1")


def rotation():
    old, new, other = user("shop"), user("shop", SECRET + "-new"), user("other")
    save("other", section("other"))
    save("other~", section("other"))
    save("shop", section("shop"))
    becomes("ok", old)
    save("shop", (section("shop") + section("shop", secret=SECRET + "-new")).replace("\n", "\r\n"), "utf-16")
    becomes("ok", new)
    expect("ok", old.list_tables)
    save("shop", section("shop", secret=SECRET + "-new"))
    becomes(INVALID, old)

    # A broken file keeps its keys, and does not hold up the revocation of others.
    save("shop", SECRET)
    until("the broken file is noticed", lambda: metric("unusable_files") == 1)
    expect("ok", other.list_tables)
    (FILES / "other").unlink()
    becomes(UNKNOWN, other)
    expect("ok", new.list_tables)
    log = CLUSTER / "nodes/node-1/log"
    until("the log names the line", lambda: "shop: line 1: " in log.read_text())
    assert "hunter2" not in log.read_text()


def cluster_certificate():
    db, item = client(verify=str(CLUSTER / "tls/ca.pem")), {**key(), "v": {"S": "x" * 400_000}}
    create(db)
    db.put_item(TableName="things", Item=item)
    assert db.get_item(TableName="things", Key=key(), ConsistentRead=True)["Item"] == item
    expect("SSLError", client(attempts=1).list_tables)

    api, clients = (int(NODES[0][name].rpartition(":")[2]) for name in ["dynamodb", "endpoint"])
    for port, older in [(api, "TLSv1.2"), (clients, None), (clients + 1000, None)]:
        assert handshake(port, ssl.TLSVersion.TLSv1_3, CLUSTER / "tls/ca.pem") == "TLSv1.3", port
        assert handshake(port, ssl.TLSVersion.TLSv1_2, CLUSTER / "tls/ca.pem") == older, port


def handshake(port, newest, authority):
    """The version of TLS that the port agrees to, or None if it has none up to `newest`."""
    context = ssl.create_default_context(cafile=authority)
    context.maximum_version = newest
    try:
        with context.wrap_socket(socket.create_connection(("127.0.0.1", port)), server_hostname="127.0.0.1") as tls:
            return tls.version()
    except ssl.SSLError as error:
        assert error.reason == "TLSV1_ALERT_PROTOCOL_VERSION", error
        return None


def own_certificate():
    def trusting(authority):
        return client(attempts=1, verify=str(FILES / f"{authority}-ca.pem"))

    expect("SSLError", trusting("new").list_tables)
    save("old.pem", "half written")
    until("the broken file is noticed", lambda: metric("unusable_files") == 1)
    becomes("ok", trusting("old"))
    port = int(NODES[0]["dynamodb"].rpartition(":")[2])
    assert handshake(port, ssl.TLSVersion.TLSv1_2, FILES / "old-ca.pem") == "TLSv1.2"
    (FILES / "new.pem").replace(FILES / "old.pem")
    becomes("ok", trusting("new"))
    expect("SSLError", trusting("old").list_tables)
