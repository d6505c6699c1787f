"""The console, as a user sees it in a browser."""

import http.client
import json
import os
import re
import signal
import subprocess
import time
from urllib.parse import quote, urlsplit

from browser import console, local_url, opened
from playwright.sync_api import expect
from support import CLUSTER, FILES, NODES, client, create, dynamo, key, outcome, until

HOSTILE = "<img src=x onerror=alert(1)><script>alert(2)</script>\"'&amp;#?/%"
DIGITS = "12345678901234567890.123456789012345678"
ORDERS = {"TableName": "orders"}
INDEX = {
    "IndexName": "by_s",
    "KeySchema": [{"AttributeName": "s", "KeyType": "HASH"}],
    "Projection": {"ProjectionType": "ALL"},
}


def cluster():
    with opened(local_url()) as tab:
        assert tab.page.url.endswith("/#/cluster")
        tab.says("All nodes are up")
        tab.button("Start sample traffic").click()
        tab.says(re.compile(r"[1-9]\d writes acknowledged"))
        tab.picture("cluster")
        tab.button("Kill node-1").press("Enter")
        tab.says(re.compile(r"node-1 is down.* hold [\d,]{2,} hints"))
        expect(tab.main.get_by_role("img")).to_have_accessible_name(re.compile(r"\d+ with a home down"))
        expect(tab.button("Restart node-1")).to_be_focused()
        tab.picture("cluster-down")

        tab.follow("Hot keys")
        tab.picture("hot-empty")
        tab.button("Count now").click()
        tab.says(re.compile("reached node-1 are missing.*visitor-.*bucket console-sample"))
        tab.picture("hot")

        tab.follow("Activity")
        expect(tab.main.get_by_role("img").first).to_have_accessible_name(re.compile(r"Requests a second: all [1-9]"))
        tab.says(re.compile(r"p99 [\d.]+.*failed \d.*throttled 0.*handoff.*No list from node-1"))
        tab.picture("activity")

        tab.follow("Cluster")
        tab.button("Restart node-1").click()
        tab.says("All nodes are up. No write waits")
        tab.button("Add a node").click()
        tab.says("5 of 5")
        expect(tab.main.locator(".ring path title")).to_have_count(5)
        expect(tab.button("Add a node")).to_be_enabled()
        tab.picture("cluster-grown")
        tab.button("Stop sample traffic").click()
        for number in range(1, 6):
            tab.button(f"Kill node-{number}").click()
        tab.says("No node answers")
        tab.picture("cluster-dead")
        tab.page.reload()
        tab.button("Restart node-2").click()
        tab.says("There is no majority")
        # No running node has the address of node-5, which is no founder.
        for number in [1, 3, 4]:
            tab.button(f"Restart node-{number}").click()
        tab.says(re.compile("node-5 is down. Each partition.*4 of 5"))
        tab.picture("cluster-unheard")

        def just_started(route):
            answer = route.fetch().json()
            if route.request.post_data_json["call"] == "cluster":
                answer["asked"] = "node-1"
                for node in answer["nodes"]:
                    node["state"] = "up" if node["id"] == "node-1" else "unknown"
            route.fulfill(json=answer)

        tab.page.route("**/api", just_started)
        tab.says("node-1 has not heard from 4 nodes yet")
        expect(tab.main).not_to_contain_text(re.compile(r"(is|are|home) down|no majority|are up"))
        tab.picture("cluster-unknown")
        tab.page.unroute_all(behavior="ignoreErrors")


def outage():
    """Each partition has one home. The node without the catalog is killed."""
    db = client()
    create(db, **ORDERS)
    for number in range(40):
        db.put_item(**ORDERS, Item=key(f"p{number}"))
    for node in NODES:
        dynamo("local", "kill-node", node["id"], "--dir", CLUSTER)
        command = [os.environ["DYNAMO"], "table", "list"]
        described = subprocess.run(command, capture_output=True, text=True, check=False)
        if described.returncode == 0:
            break
        dynamo("local", "restart-node", node["id"], "--dir", CLUSTER)
    assert "Some partitions do not answer" in described.stdout, described
    until("the status names the majority", lambda: "have no majority" in dynamo("status"))
    with opened(local_url()) as tab:
        tab.open("tables/orders")
        tab.says(re.compile(r"no majority in \d+ partitions.*partly unavailable.*at least \d"))
        tab.picture("table-outage")


def sick_node():
    def is_demoted_after_a_pause():
        os.kill(NODES[2]["pid"], signal.SIGSTOP)
        time.sleep(1.5)
        os.kill(NODES[2]["pid"], signal.SIGCONT)
        time.sleep(1.5)
        return "It is demoted" in tab.main.inner_text()

    with opened(local_url()) as tab:
        tab.says("All nodes are up")
        until("the page names the node", is_demoted_after_a_pause)
        text = tab.main.inner_text()
        assert re.search(r"node-3 is sick: node-\d .*that it .*Check its", text), text
        assert "All nodes are up" not in text, text
        tab.picture("cluster-sick")


def buckets(tab):
    def values(*name):
        return json.loads(dynamo("get", *name, "-o=json"))["values"]

    for name, value in [("cart:alice", '["book","tea"]'), ("cart:alice", '["book","milk"]'), ("lines", "a\r\nb")]:
        dynamo("put", name, value)
    for value in [HOSTILE, HOSTILE + "!"]:
        dynamo("put", HOSTILE, value)
    dynamo("put", "--key-base64", "/wA=", "binary key")
    tab.follow("Buckets")
    tab.picture("buckets")
    for name, shown in [(HOSTILE, HOSTILE + "!"), ("base64:/wA=", "10 B"), ("cart:alice", "2 siblings")]:
        tab.follow("default")
        tab.button("List keys").click()
        tab.says("4 keys")
        tab.picture("bucket")
        tab.follow(name)
        tab.says(shown)
        assert tab.page.inner_text("h1") == name and tab.main.locator("img, script").count() == 0
    tab.picture("siblings")
    # A write that the page has not read survives the merge.
    dynamo("put", "cart:alice", '["late"]')
    tab.submit("Save merge")
    tab.says("2 siblings")
    tab.submit("Save merge")
    assert [sorted(json.loads(value)) for value in values("cart:alice")] == [["book", "late", "milk", "tea"]]
    dynamo("put", "cart:alice", '["later"]')
    tab.submit("Delete")
    tab.reports("What you saw is deleted, but another client's write stays")
    assert values("cart:alice") == ['["later"]']
    tab.submit("Delete")
    tab.reports("Deleted")
    tab.says("This key has no value")
    context = dynamo("put", "raced", "first").strip()
    dynamo("put", "raced", "second")
    assert "still has a value" in dynamo("delete", "raced", "--context", context)
    assert json.loads(dynamo("delete", "raced", "--context", context, "-o=json"))["exists"] is True
    assert dynamo("delete", "raced") == "deleted raced\n"
    tab.open("buckets/default/key?key=lines")
    tab.submit("Save")
    assert values("lines") == ["a\r\nb"]

    records = FILES / "numbered.jsonl"
    records.write_text("".join(json.dumps({"id": f"{number:016}"}) + "\n" for number in range(300)))
    dynamo("load", records, "--key-field=id")
    tab.open("buckets/default?prefix=0")
    tab.button("List keys").click()
    tab.says(re.compile(r"\d keys"))
    while tab.button("List more").count():
        more = tab.button("List more").element_handle()
        more.click()
        more.wait_for_element_state("hidden")
    tab.says("1 to 50 of 300")


def searches(tab, db):
    def all_pages():
        found = []
        while True:
            found += tab.main.locator(".items td a").all_inner_texts()
            if not tab.button("Next page").count():
                return found
            tab.submit("Next page")

    tab.open("tables")
    tab.says("No tables yet")
    tab.picture("tables-empty")
    stream = {"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"}
    create(
        db,
        **ORDERS,
        GlobalSecondaryIndexes=[INDEX],
        StreamSpecification=stream,
        Tags=[{"Key": "team", "Value": HOSTILE}],
    )
    sorts = [f"order-{number:02}" for number in range(75)]
    for number, sort in enumerate(sorts):
        more = {"total": {"N": str(number)}, "status": {"S": ["open", "sent"][number % 2]}, "tags": {"SS": ["gift"]}}
        db.put_item(**ORDERS, Item=key("alice", sort) | more)
    tab.open("tables")
    tab.picture("tables")
    tab.follow("orders")
    tab.says("order-24")
    tab.says(re.compile("by_s.*global.*new image"))
    tab.says("team" + HOSTILE)
    tab.choose("Read by", "Query")
    tab.field("p").fill("alice")
    tab.submit("Run")
    assert all_pages() == sorts
    tab.page.reload()
    tab.says("25 items. This is the last page.")
    tab.choose("Sort key", "between")
    for lower, upper, expected in [("", "order-02", sorts[:3]), ("order-72", "", sorts[72:])]:
        tab.field("s (optional)").fill(lower)
        tab.field("and").fill(upper)
        tab.submit("Run")
        assert all_pages() == expected
    tab.field("s (optional)").fill("order-10")
    tab.field("and").fill("order-70")
    tab.choose("Order", "descending")
    tab.button("Add a filter").click()
    tab.field("Attribute").fill("status")
    tab.field("Value").fill("sent")
    tab.submit("Run")
    assert all_pages() == sorts[69:10:-2]
    tab.picture("query")
    until("the index is whole", lambda: db.scan(**ORDERS, IndexName="by_s")["Count"] == 75)
    tab.follow("by_s")
    tab.submit("Run")
    assert sorted(all_pages()) == sorts

    tab.open("partiql?statement=" + quote("DELETE FROM orders WHERE p = 'alice' AND s = 'order-00'"))
    tab.field("Statement").fill("SELECT * FROM orders WHERE p = 'alice' AND total < 4")
    tab.field("Statement").press("Control+Enter")
    tab.says("4 items")
    tab.picture("partiql")
    for statement, shown in [
        ("/* from a */ -- update b\nSELECT * FROM orders WHERE p = 'nobody'", "No items"),
        ("-- from a\nSELECT * FROM orders WHERE p = 'alice' AND total < 3", re.compile("3 items.*Download all")),
        ("SELECT * FROM orders WERE p = 'alice'", re.compile("found WERE.*expected WHERE")),
    ]:
        tab.field("Statement").fill(statement)
        tab.button("Run").click()
        tab.says(shown)
    tab.open("tables/missing")
    tab.says("The page Tables lists those that exist")
    tab.picture("error")


def editor(tab, db):
    def stored():
        return db.get_item(**ORDERS, Key=own, ConsistentRead=True).get("Item")

    def edit(old, new):
        assert old in tab.field("Item").input_value()
        tab.field("Item").fill(tab.field("Item").input_value().replace(old, new))

    own = key("bob", HOSTILE)
    item = own | {"exact": {"N": DIGITS}, "set": {"NS": [DIGITS]}, "raw": {"B": b"\0\xff"}, "raws": {"BS": [b"\xfe"]}}
    item |= {HOSTILE: {"M": {"a": {"L": [{"NULL": True}, {"S": "old"}]}}}, "__proto__": {"S": "old"}}
    db.put_item(**ORDERS, Item=item)
    tab.open("tables/orders?run=Query&key=bob")
    assert tab.main.locator("img, script").count() == 0
    tab.follow(HOSTILE)
    tab.picture("item")
    # Another client's attribute stays.
    item["theirs"] = {"S": "first"}
    db.put_item(**ORDERS, Item=item)
    for old, new in [(DIGITS, DIGITS[:-1] + "9"), ('"old"', '"new"'), ('"raw"', '"constructor"')]:
        edit(old, new)
    tab.submit("Save")
    item |= {"exact": {"N": DIGITS[:-1] + "9"}, "set": {"NS": [DIGITS[:-1] + "9"]}, "constructor": item.pop("raw")}
    item[HOSTILE]["M"]["a"]["L"][1] = item["__proto__"] = {"S": "new"}
    assert stored() == item, stored()

    item |= {"theirs": {"S": "second"}, "large": {"S": "x" * 400_000 + "end"}}
    db.put_item(**ORDERS, Item=item)
    for old, new, why in [
        ("first", "mine", "Another client"),
        ("bob", "eve", "key can't"),
        ('"mine"', '"mine", "theirs": 1', '"theirs" comes twice'),
    ]:
        edit(old, new)
        tab.button("Save").click()
        tab.says(why)
    tab.declines = True
    tab.page.get_by_role("link", name="Buckets").click()
    until("the page has asked", lambda: tab.page.evaluate("location.hash").startswith("#/tables") and not tab.declines)
    edit(', "theirs": 1', "")
    tab.choose("Form", "typed")
    edit('"mine"', "1")
    tab.button("Save").click()
    tab.says("in quotes, as")
    assert stored() == item
    tab.submit("Read again")
    edit("xend", "xEND")
    tab.submit("Save")
    assert stored()["large"]["S"].endswith("xEND")
    tab.submit("Delete")
    assert stored() is None
    tab.follow("New item")
    tab.field("Item").fill(json.dumps(key("alice", "order-01")))
    tab.button("Save").click()
    tab.says("An item with this key exists")
    tab.field("Item").fill(json.dumps(own))
    tab.submit("Save")
    assert stored() == own


def entity(number):
    """One of five kinds, which together have 40 attributes."""
    kind = ["customer", "order", "invoice", "product", "shipment"][number % 5]
    values = [
        {"S": f"{kind} number {number}"},
        {"S": "42"},
        {"N": "42"},
        {"BOOL": number % 2 == 0},
        {"SS": ["gift", "express"]},
        {"S": "2026-01-02T15:10:52Z"},
        {"L": [{"N": "1"}, {"NULL": True}]},
    ]
    names = ["name", "code", "count", "active", "tags", "created", "history"]
    item = {f"{kind}_{name}": value for name, value in zip(names, values, strict=True)}
    item |= {"PK": {"S": f"CUSTOMER#{number // 10}"}, "SK": {"S": f"{kind.upper()}#{number:03}"}, "type": {"S": kind}}
    if kind == "order":
        item |= {"total": {"N": str(4 * number)}, "address": {"M": {"city": {"S": ["Oslo", "Rome"][number % 2]}}}}
    return item


def single_table(tab, db):
    def found(attribute, condition, value):
        tab.field("Attribute").fill(attribute)
        tab.choose("Condition", condition)
        tab.field("Value").fill(value)
        tab.submit("Run")
        return sorted(text[-3:] for text in tab.main.locator(".items td a").all_inner_texts())

    tab.open("tables")
    tab.follow("New table")
    for name, text in {"Name": "Shop", "Partition key": "PK", "Sort key": "SK"}.items():
        tab.field(name).fill(text)
    tab.picture("table-new")
    tab.submit("Create table")
    tab.says("There are none yet")
    for number in range(40):
        db.put_item(TableName="Shop", Item=entity(number))
    dynamo("table", "update", "Shop", "--recovery")
    tab.main.get_by_text("Add a global index").click()
    tab.field("Index name").fill("by_type")
    tab.field("Partition key").fill("type")
    tab.picture("index-new")
    tab.submit("Create index")
    tab.field("Attribute with seconds since 1970").fill("expires")
    tab.submit("Switch TTL on")
    assert db.describe_time_to_live(TableName="Shop")["TimeToLiveDescription"]["AttributeName"] == "expires"
    until("the archive has the table", lambda: "any time from" in dynamo("table", "describe", "Shop"))
    tab.open("tables/Shop")
    tab.says(re.compile(r'_code "42".*_count 42.*by_type.*active.*Any time from20'))
    tab.picture("single-table")
    tab.button("Show as 40 columns").click()
    assert tab.main.locator(".items th").all_inner_texts()[:3] == ["PK", "SK", "type"]
    tab.picture("single-table-columns")
    tab.button("Show as lists").click()

    tab.button("Add a filter").click()
    assert found("address.city", "=", "Oslo") == ["006", "016", "026", "036"]
    assert found("total", ">", "100") == ["026", "031", "036"]
    assert len(found("order_code", "=", "42")) == len(found("order_history[0]", "=", "1")) == 8
    tab.picture("single-table-filter")
    odd = {"big": {"N": "-" + "9" * 38}, "dot": {"N": "0.5"}, "exp": {"S": "1234e567"}, "nil": {"NULL": True}}
    for sort, value in odd.items():
        db.put_item(TableName="Shop", Item={"PK": {"S": "x" * 100}, "SK": {"S": sort}, "odd": value})
    for text, sort in zip(["-" + "9" * 38, ".5", "1234e567", "null"], odd, strict=True):
        assert found("odd", "=", text) == [sort], text
    tab.picture("single-table-long-key")
    tab.choose("Condition", "between")
    tab.field("and").fill("30")
    assert found("total", "between", "") == ["001", "006"]
    tab.open("partiql?statement=" + quote("SELECT * FROM \"Shop\" WHERE PK = 'CUSTOMER#0'"))
    tab.button("Run").click()
    tab.says("shipment number 9")
    tab.picture("single-table-partiql")
    tab.follow("ORDER#001")
    tab.picture("single-table-item")

    tab.open("tables/Shop")
    tab.submit("Delete by_type")
    tab.submit("Switch TTL off")
    assert "GlobalSecondaryIndexes" not in db.describe_table(TableName="Shop")["Table"]
    tab.button("Delete table").click()
    tab.says("type Shop first")
    tab.field("Type its name to confirm").fill("Shop")
    tab.submit("Delete table")
    assert db.list_tables()["TableNames"] == ["orders"]


def extremes(tab):
    """Enlarges the real answers, because a test can't run 100 nodes."""

    def enlarge(route):
        asked, answer = route.request.post_data_json, route.fetch().json()
        if asked["call"] == "cluster":
            members = [{"id": f"shop-{number}", "zone": "abc"[number % 3]} for number in range(100)]
            homes = [[(7 * partition + place) % 99 for place in range(3)] for partition in range(4096)]
            answer["nodes"] = [answer["nodes"][0] | member for member in members]
            answer["nodes"][3]["state"] = "down"
            answer["ring"] = None if "epoch" in asked else {"epoch": 1, "members": members, "homes": homes}
            change = {"what": "shop-99 joins", "phase": "copying", "steps": 4, "steps_done": 1, "copies": 30}
            change |= {"copies_done": 12, "bytes_expected": 5 << 30, "blocked_by": ["shop-3 does not answer"]}
            answer["progress"]["change"] = change
        elif asked.get("operation") == "ListTables":
            first = int(asked["parameters"].get("ExclusiveStartTableName", "t0")[1:]) + 1
            answer["TableNames"] = [f"t{number:04}" for number in range(first, first + 100)]
            answer["LastEvaluatedTableName"] = answer["TableNames"][-1] if first < 2400 else None
        route.fulfill(json=answer)

    tab.page.route("**/api", enlarge)
    tab.follow("Cluster")
    tab.says(re.compile("99 of 100.*Step 2 of 4.*It waits: shop-3"))
    tab.picture("cluster-large")
    tab.follow("Tables")
    tab.says("1 to 50 of 2,500")
    tab.page.get_by_role("searchbox").fill("249")
    expect(tab.main.locator("td a")).to_have_count(13)
    tab.page.unroute_all(behavior="ignoreErrors")


def types(tab):
    for mode, verb, fields, line in [
        ("set", "Add", {"Member": HOSTILE}, HOSTILE),
        ("counter", "Increment", {"Amount": "-9007199254740993"}, "-9007199254740993"),
        ("map", "Put", {"Name": "__proto__", "Value": HOSTILE}, f"__proto__={HOSTILE}"),
    ]:
        dynamo("bucket", "create", mode, "--mode", mode)
        tab.open(f"buckets/{mode}/key?key=alice")
        for name, text in fields.items():
            tab.field(name).fill(text)
        tab.follow(name, "textbox")
        tab.says(text)
        assert dynamo("get", "alice", "--bucket", mode) == line + "\n"
        tab.picture(mode)
    dynamo("update", "alice", "--bucket=map", "--put=book=2")
    tab.submit("Delete")
    tab.reports(re.compile("another client's write stays"))
    assert dynamo("get", "alice", "--bucket=map") == "book=2\n"
    dynamo("update", "alice", "--bucket=map", "--put=book=3")
    tab.submit("Remove book")
    tab.reports(re.compile("another client's write stays"))
    tab.submit("Remove book")
    tab.reports("Deleted")
    tab.says("This key is empty")


def hot_keys():
    """A binary key may be valid UTF-8, or not. Each link leads to its item."""
    db, keys = client(), {"ab!?": b"ab!?", "base64:/wA=": b"\xff\0", "żółć": "żółć", "-0.5": "-0.5"}
    for kind in "BSN":
        dynamo("table", "create", f"hot-{kind}", "--partition-key", f"id:{kind}")
    kinds = dict(zip(keys, "BBSN", strict=True))
    for shown, kind in kinds.items():
        db.put_item(TableName=f"hot-{kind}", Item={"id": {kind: keys[shown]}, "name": {"S": f"item of {shown}"}})
    with opened(local_url()) as tab:
        tab.follow("Hot keys")
        tab.choose("Duration", "3")
        tab.button("Count now").click()
        while "Counted for" not in tab.main.inner_text():
            expect(tab.main.get_by_role("alert")).to_have_count(0)
            for shown, kind in kinds.items():
                db.get_item(TableName=f"hot-{kind}", Key={"id": {kind: keys[shown]}})
        for shown in keys:
            tab.follow(shown)
            tab.says(f"item of {shown}")
            tab.follow("Hot keys")


def data():
    with opened(local_url()) as tab:
        buckets(tab)
        searches(tab, client())
        single_table(tab, client())
        editor(tab, client())
        types(tab)
        extremes(tab)
        assert tab.main.evaluate("(main) => { try { main.innerHTML = '<b>' } catch (error) { return error.name } }")


def guards():
    def ask(url, call, **headers):
        parts = urlsplit(url)
        connection = http.client.HTTPConnection(parts.netloc)
        token = {"Authorization": "Bearer " + parts.fragment.removeprefix("token=")}
        connection.request("POST", "/api", call if isinstance(call, str) else json.dumps(call), token | headers)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()

    def api(operation, **parameters):
        return {"call": "dynamodb", "operation": operation, "parameters": parameters}

    access = {"aws_access_key_id": "viewer", "aws_secret_access_key": "only-for-this-test"}
    rights = access | {"read": "*", "write": "*", "manage": "*"}
    (FILES / "viewer").write_text("".join(f"{name} = {value}\n" for name, value in rights.items()))
    db = client(verify=str(CLUSTER / "tls/ca.pem"), **access)
    until("the key is loaded", lambda: outcome(db.list_tables) == "ok")
    create(db, **ORDERS)
    db.put_item(**ORDERS, Item=key())
    flags = ["--profile", CLUSTER / "profile.json", "--dynamodb-endpoint", NODES[0]["dynamodb"]]
    variables = {name.upper(): value for name, value in access.items()}
    put = {"call": "put", "bucket": "default", "key": "k", "value": "v", "context": ""}
    delete = "DELETE FROM orders WHERE p = 'p' AND s = 's'"
    local_only = [{"call": "kill", "node": "node-1"}, {"call": "add-node"}, {"call": "sample-traffic"}]

    with console(*flags, **variables) as url, opened(url) as tab:
        for status, headers in [
            (200, {"Host": "localhost:1", "Origin": "http://localhost:1"}),
            (401, {"Authorization": ""}),
            (401, {"Authorization": "Bearer " + local_url().rpartition("=")[2]}),
            (403, {"Host": "shop.example", "Origin": "http://shop.example"}),
            (403, {"Host": "localhost.shop.example"}),
            (403, {"Origin": "http://127.0.0.1:1"}),
            (403, {"Origin": "null"}),
        ]:
            assert ask(url, {"call": "buckets"}, **headers)[0] == status, headers
        twice = json.dumps(api("ExecuteStatement", Statement="SELECT", Second=delete)).replace("Second", "Statement")
        writes = [put, put | {"call": "delete"}, api("DeleteItem", **ORDERS, Key=key(), Statement="SELECT"), twice]
        writes += [api(operation, **ORDERS) for operation in ["DeleteTable", "UpdateTable", "UpdateTimeToLive"]]
        for call in writes + local_only:
            assert ask(url, call)[0] == 403, call
        assert "Validation" in ask(url, api("ExecuteStatement", Statement=f"SELECT * FROM orders; {delete}"))[1]
        assert '"Items":[{' in ask(url, api("ExecuteStatement", Statement=" select * from orders"))[1]
        assert '"Items":[{' in ask(url, api("ExecuteStatement", Statement="-- all\nSELECT * FROM orders"))[1]
        assert ask(url, api("ExecuteStatement", Statement=f"/* SELECT */ {delete}"))[0] == 403
        tab.says("All nodes are up")
        assert tab.main.get_by_role("button").count() == 0
        tab.open("tables/orders?run=Scan")
        tab.follow("s")
        expect(tab.field("Item")).not_to_be_editable()
        tab.page.goto(url + "0")
        tab.says("lacks the console's token")

    with console(*flags, "--write") as url:
        assert ask(url, put)[0] == 200
        assert [ask(url, call)[0] for call in [*local_only, api("DeleteBackup", **ORDERS)]] == [400] * 4
        assert "UnrecognizedClient" in ask(url, api("ListTables"))[1]

    # The files of a cluster that has crashed give no right to write.
    (FILES / "crashed").mkdir()
    (FILES / "crashed/cluster.json").write_text((CLUSTER / "cluster.json").read_text())
    dynamo("console", "--dir", FILES / "crashed", code=2, says="no cluster is running")
