"""Random requests for a table. Few names and values are used, so that requests often meet each other's items.

The generator avoids the cases in which dynoxide differs from DynamoDB. dynoxide_differences.txt lists them, and
crates/dynamodb/dynamodb-server tests them.
"""

import random
import uuid
from collections.abc import Callable, Iterator
from typing import Any

Json = dict[str, Any]

# Each list is in ascending order.
SCALARS = {
    "S": ["a", "ab", "abc", "b", 'q"\n', "é", "\uffee", "😀"],
    "N": ["-1", "-0.251", "0", "0.25", "1", "2", "3.0", "10", "1e3", "12345678901234567890.123456789"],
    "B": ["AA==", "AAA=", "AAE=", "YQ==", "YWI=", "/w==", "//8="],
}
TYPES = ["S", "N", "B", "BOOL", "NULL", "SS", "NS", "BS", "L", "M"]
# The type that a path has most of the time.
ATTRIBUTES = {"t": "S", "n": "N", "b": "B", "f": "BOOL", "ss": "SS", "ns": "NS", "bs": "BS", "l": "L", "m": "M"}
PATHS = {**ATTRIBUTES, "m.n": "N", "m.t": "S", "m.l": "L", "m.l[0]": "N", "l[0]": "N", "l[1]": "N", "l[5]": "N"}
WRONG_VALUES = [{}, {"N": "x"}, {"N": "1e126"}, {"N": "1" * 39}, {"SS": []}, {"NS": ["1", "1.0"]}, {"S": "", "N": "1"}]
COMPARISONS = {
    **dict.fromkeys(["EQ", "LT", "LE", "GT", "GE", "BEGINS_WITH", "NE", "CONTAINS"], 1),
    "BETWEEN": 2,
    "IN": 3,
    "NULL": 0,
    "NOT_NULL": 0,
}
KEY_OPERATORS = {
    "EQ": "{} = {}",
    "LT": "{} < {}",
    "LE": "{} <= {}",
    "GT": "{} > {}",
    "GE": "{} >= {}",
    "BETWEEN": "{} BETWEEN {} AND {}",
    "BEGINS_WITH": "begins_with({}, {})",
}
# The attributes of each global index's partition key and sort key. The table's key is p and s.
GLOBAL_KEYS = {
    "by_g": (["g"], []),
    "by_g_h": (["g"], ["h"]),
    "inverted": (["s"], ["p"]),
    "wide": (["g", "p"], ["h", "i"]),
    "late": (["h"], ["g", "s", "i"]),
}
PROJECTIONS = [
    {"ProjectionType": "ALL"},
    {"ProjectionType": "KEYS_ONLY"},
    {"ProjectionType": "INCLUDE", "NonKeyAttributes": list(ATTRIBUTES)},
]


def key_schema(partition, sort):
    roles = [("HASH", partition), ("RANGE", sort)]
    return [{"AttributeName": name, "KeyType": role} for role, names in roles for name in names]


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.table = f"random-{seed}"
        self.key_types = {name: "SNB"[(seed + offset) % 3] for offset, name in enumerate("psi")}
        self.projections = {name: PROJECTIONS[(seed // 2 + offset) % 3] for offset, name in enumerate(GLOBAL_KEYS)}
        # Each fourth table has no global index. The others get the index "late" when they have items.
        self.indexes = [name for name in GLOBAL_KEYS if name != "late"] if seed % 4 else []
        if self.indexes:
            self.key_types.update(g=self.pick(*SCALARS), h=self.pick(*SCALARS))
        self.index_keys = {name: kind for name, kind in self.key_types.items() if name not in "ps"}
        self.projection = ["ALL", "INCLUDE"][seed % 2]
        self.names, self.values = {}, {}
        # Only transactions and PartiQL batches use this second table, which has no sort key and no index.
        self.side_table = f"side-{seed}"
        # The caller sets this after each request.
        self.succeeded = False
        # Set while the expressions of a transaction are made: dynoxide does not check their operands beforehand.
        self.exact_types = False

    def pick(self, *choices):
        return self.random.choice(choices)

    def chance(self, probability):
        return self.random.random() < probability

    def some(self, choices, most=3):
        return self.random.sample(list(choices), self.random.randint(1, most))

    def maybe(self, **choices):
        return {name: self.pick(*values) for name, values in choices.items() if self.chance(0.5)}

    def attribute_definitions(self, names):
        return [{"AttributeName": name, "AttributeType": self.key_types.get(name, "S")} for name in names]

    def global_index(self, name):
        return {"IndexName": name, "KeySchema": key_schema(*GLOBAL_KEYS[name]), "Projection": self.projections[name]}

    def definition(self):
        projection = {"ProjectionType": self.projection}
        if self.projection == "INCLUDE":
            projection["NonKeyAttributes"] = ["n", "m"]
        local = {"IndexName": "by_i", "KeySchema": key_schema("p", "i"), "Projection": projection}
        return {
            "TableName": self.table,
            "AttributeDefinitions": self.attribute_definitions(self.key_types),
            "KeySchema": key_schema("p", "s"),
            "LocalSecondaryIndexes": [local],
            **({"GlobalSecondaryIndexes": list(map(self.global_index, self.indexes))} if self.indexes else {}),
            "BillingMode": "PAY_PER_REQUEST",
        }

    def side_definition(self) -> Json:
        keys = {"AttributeDefinitions": self.attribute_definitions("p"), "KeySchema": key_schema("p", "")}
        return {"TableName": self.side_table, **keys, "BillingMode": "PAY_PER_REQUEST"}

    def index_update(self, action, index):
        names = [key["AttributeName"] for key in index.get("KeySchema", [])]
        definitions = {"AttributeDefinitions": self.attribute_definitions(dict.fromkeys(names))} if names else {}
        return {"TableName": self.table, "GlobalSecondaryIndexUpdates": [{action: index}], **definitions}

    def wrong_definitions(self):
        """Requests for tables that each have one fault in a global index."""
        good, table = self.global_index("by_g_h"), {**self.definition(), "TableName": "refused"}
        keys = [key_schema("g", "g"), key_schema("gh", "g"), key_schema("psigh", ""), key_schema("p", "xsigh")]
        keys += [key_schema("", "g"), key_schema("g", "h") + key_schema("i", "")]
        projections = [{}, {"ProjectionType": "ALL", "NonKeyAttributes": ["n"]}]
        faults = [{"KeySchema": key} for key in keys] + [{"Projection": projection} for projection in projections]
        for fault in faults:
            yield "UpdateTable", self.index_update("Create", {**good, "IndexName": "new", **fault})
        faults += [{"IndexName": name} for name in ("by_i", "by_g", "ab", "a b c")]
        faults += [{"Projection": {"ProjectionType": kind}} for kind in ("INCLUDE", "SOME")]
        faults += [{"KeySchema": key} for key in (key_schema(["undefined"], ""), [], None)] + [{"Projection": None}]
        faults += [{"ProvisionedThroughput": {"ReadCapacityUnits": units, "WriteCapacityUnits": 1}} for units in (0, 1)]
        lists = [[{**good, "IndexName": "new", **fault}, *table["GlobalSecondaryIndexes"]] for fault in faults]
        lists += [[], [self.global_index("by_g")], [{**good, "IndexName": f"index{number}"} for number in range(21)]]
        for indexes in lists:
            used = [key["AttributeName"] for index in indexes for key in index["KeySchema"] or []]
            definitions = self.attribute_definitions([*self.key_types, *(["x"] if "x" in used else [])])
            yield "CreateTable", {**table, "AttributeDefinitions": definitions, "GlobalSecondaryIndexes": indexes}
        yield "UpdateTable", self.index_update("Create", good)
        yield "UpdateTable", self.index_update("Delete", {"IndexName": "unknown"})
        yield "UpdateTable", {"TableName": self.table, "GlobalSecondaryIndexUpdates": [{}]}

    def value(self, kind, odd=0.06, nested=False):
        if self.exact_types:
            odd = 0
        if not nested and self.chance(odd / 30):
            return self.pick(*WRONG_VALUES)
        if self.chance(odd):
            kind = self.pick(*TYPES)
        if kind in SCALARS:
            return {kind: self.pick(*SCALARS[kind])}
        if kind == "L":
            return {kind: [self.value("N", nested=True) for _ in range(self.pick(0, 2, 3))]}
        if kind == "M":
            return {kind: {name: self.value(ATTRIBUTES[name], nested=True) for name in self.some("ntl")}}
        if kind in ("BOOL", "NULL"):
            return {kind: kind == "NULL" or self.chance(0.5)}
        return {kind: self.some(SCALARS[kind[0]][:4])}

    def key(self):
        kind = self.key_types["p"]
        return {"p": {kind: self.pick(*SCALARS[kind][:3])}, "s": self.value(self.key_types["s"], odd=0.01)}

    def key_value(self, name, empty=0.01):
        """Mostly one of three values, so that items have equal index keys. Seldom empty, or of a wrong type."""
        kind = self.key_types[name]
        if kind != "N" and self.chance(empty):
            return {kind: ""}
        return self.value(kind, odd=0.1) if self.chance(0.2) else {kind: self.pick(*SCALARS[kind][:3])}

    def item(self):
        item = {name: self.value(kind) for name, kind in ATTRIBUTES.items() if self.chance(0.85)}
        item.update({name: self.key_value(name) for name in self.index_keys if self.chance(0.85)})
        return {**item, **self.key(), "filler": {"S": "x" * self.pick(0, self.random.randint(900, 1000), 4000)}}

    def literal(self, value):
        name = f":v{len(self.values)}"
        self.values[name] = value
        return name

    def spelled(self, path):
        if path in ATTRIBUTES and self.chance(0.2):
            self.names[f"#{path}"] = path
            return f"#{path}"
        return self.pick("name", "#unknown", "l[", "a b") if self.chance(0.005) else path

    def operand(self, kind, besides=None, odd=0.06):
        paths = [path for path in PATHS if PATHS[path] == kind and path != besides]
        return self.pick(*paths) if paths and self.chance(0.3) else self.literal(self.value(kind, odd))

    def bounds(self, kind):
        return [{kind: value} for value in sorted(self.random.choices(SCALARS[kind], k=2), key=SCALARS[kind].index)]

    def test(self):
        plain, kind = self.pick(*PATHS.items())
        path, scalar = self.spelled(plain), kind[0] if kind[0] in SCALARS else "N"
        return self.pick(
            lambda: f"{path} {self.pick('=', '<>')} {self.operand(kind, plain)}",
            lambda: f"{path} {self.pick('<', '<=', '>', '>=')} {self.operand(scalar, plain, odd=0)}",
            lambda: f"{path} BETWEEN {' AND '.join(map(self.literal, self.bounds(scalar)))}",
            lambda: f"{path} IN ({self.operand(kind, plain)}, {self.operand(kind, plain)})",
            lambda: f"attribute_{self.pick('', 'not_')}exists({path})",
            lambda: f"attribute_type({path}, {self.literal({'S': self.pick(kind, 'S')})})",
            lambda: f"begins_with({path}, {self.operand(scalar.replace('N', 'S'), plain)})",
            lambda: f"contains({path}, {self.operand(scalar, plain)})",
            lambda: f"size({path}) {self.pick('=', '<>', '<', '>=')} {self.operand('N', odd=0)}",
        )()

    def condition(self, depth=2):
        if depth == 0 or self.chance(0.6):
            return self.pick("", "", "NOT ") + self.test()
        both = f"{self.condition(depth - 1)} {self.pick('AND', 'OR', 'or')} {self.condition(depth - 1)}"
        return self.pick(both, f"({both})", f"NOT ({both})")

    def action(self, path, kind):
        choices = [
            lambda: ("SET", f"{path} = {self.operand(kind)}"),
            lambda: ("SET", f"{path} = if_not_exists({path}, {self.operand(kind)})"),
            lambda: ("REMOVE", path),
        ]
        if path in self.index_keys:
            choices += [lambda: ("SET", f"{path} = {self.literal(self.key_value(path))}")] * 3
        if kind == "N":
            choices.append(lambda: ("SET", f"{path} = {self.operand(kind)} {self.pick(*'+-')} {self.operand(kind)}"))
            choices.append(lambda: ("ADD", f"{path} {self.literal(self.value(kind))}"))
        if kind == "L":
            choices.append(lambda: ("SET", f"{path} = list_append({self.operand(kind)}, {self.operand(kind)})"))
        if kind in ("SS", "NS", "BS"):
            choices += [lambda: (self.pick("ADD", "DELETE"), f"{path} {self.literal(self.value(kind))}")] * 3
        return self.pick(*choices)()

    def update(self, paths):
        sections = {}
        for path, kind in self.some([*paths.items(), *self.index_keys.items()]):
            section, action = self.action(self.spelled(path), kind)
            sections.setdefault(section, []).append(action)
        return " ".join(f"{section} {', '.join(actions)}" for section, actions in sections.items())

    def clause(self, kind, operators=COMPARISONS):
        operator = self.pick(*(name for name in operators if (name, kind) != ("BEGINS_WITH", "N")))
        values = (self.bounds(kind) + self.bounds(kind))[: COMPARISONS[operator]]
        return {"ComparisonOperator": operator, **({"AttributeValueList": values} if values else {})}

    def conditional(self, older, parameter, expression):
        if self.chance(0.5):
            return {}
        if not older:
            return {expression: self.condition()}
        clauses = {name: self.clause(ATTRIBUTES[name][0]) for name in self.some(["t", "n", "b", "ss", "ns"], 2)}
        return {parameter: clauses, **(self.maybe(ConditionalOperator=["AND", "OR"]) if len(clauses) > 1 else {})}

    def projected(self, older):
        if self.chance(0.6):
            return {}
        if older:
            return {"AttributesToGet": self.some(ATTRIBUTES)}
        return {"ProjectionExpression": ", ".join(map(self.spelled, self.some(PATHS)))}

    def write(self, older, returns=("NONE", "ALL_OLD")):
        options = self.maybe(ReturnValues=returns, ReturnValuesOnConditionCheckFailure=["ALL_OLD"])
        return {**self.conditional(older, "Expected", "ConditionExpression"), **options}

    def update_item(self, older):
        request = {"Key": self.key(), **self.write(older, ["ALL_OLD", "ALL_NEW", "UPDATED_OLD", "UPDATED_NEW"])}
        if not older:
            paths = ATTRIBUTES if request.get("ReturnValues", "").startswith("UPDATED") else PATHS
            return {**request, "UpdateExpression": self.update(paths)}
        updates = {
            name: {"Value": self.value(kind), **self.maybe(Action=["PUT", "ADD", "DELETE"])}
            for name, kind in self.some(ATTRIBUTES.items(), 2)
        }
        if self.chance(0.3):
            name = self.pick(*self.index_keys)
            updates[name] = self.pick({"Value": self.key_value(name)}, {"Action": "DELETE"})
        return {**request, "AttributeUpdates": {**updates, **self.maybe(f=[{"Action": "DELETE"}])}}

    def read(self, older, parameter):
        options = {**self.maybe(Limit=[1, 3, 5], IndexName=["by_i"]), "ConsistentRead": True}
        if "IndexName" in options and self.projection != "ALL":
            return options
        shown = self.projected(older) or self.maybe(Select=["COUNT", "ALL_ATTRIBUTES"])
        return {**self.conditional(older, parameter, "FilterExpression"), **shown, **options}

    def query(self, older):
        request = {**self.read(older, "QueryFilter"), **self.maybe(ScanIndexForward=[False])}
        partition, sort = self.key()["p"], "i" if "IndexName" in request else "s"
        kind = self.key_types[sort]
        if older:
            clauses = self.maybe(**{sort: [self.clause(kind, ["EQ", "LT", "GE", "BETWEEN", "BEGINS_WITH"])]})
            clauses["p"] = {"ComparisonOperator": "EQ", "AttributeValueList": [partition]}
            return {**request, "KeyConditions": clauses}
        rest = self.pick(
            lambda: "",
            lambda: f" AND {sort} {self.pick('=', '<', '<=', '>', '>=', '<>')} {self.literal(self.value(kind))}",
            lambda: f" AND {sort} BETWEEN {self.literal(self.value(kind))} AND {self.literal(self.value(kind))}",
            lambda: f" AND begins_with({sort}, {self.literal(self.value(kind))})",
        )()
        return {**request, "KeyConditionExpression": f"p = {self.literal(partition)}{rest}"}

    def global_read(self, older, parameter):
        index = self.pick(*self.indexes)
        request = {"IndexName": index, **self.maybe(Limit=[1, 3, 5])}
        if self.chance(0.03):
            request.update(self.pick({"ConsistentRead": True}, {"IndexName": "unknown"}))
        keys_only = self.projections[index]["ProjectionType"] == "KEYS_ONLY"
        if not keys_only or parameter == "ScanFilter":
            request.update(self.conditional(older, parameter, "FilterExpression"))
        elif not older and self.chance(0.3):
            name = self.pick("p", "s", *GLOBAL_KEYS[index][0])
            request["FilterExpression"] = f"{name} <> {self.literal(self.key_value(name))}"
        shown = {} if keys_only else self.projected(older)
        selects = ["COUNT", "ALL_PROJECTED_ATTRIBUTES"] * 2 + ["ALL_ATTRIBUTES"]
        return index, {**request, **(shown or self.maybe(Select=selects))}

    def global_query(self, older):
        index, request = self.global_read(older, "QueryFilter")
        partition, sort = GLOBAL_KEYS[index]
        names = partition + sort[: self.random.randint(0, len(sort))]
        values = {name: self.key_value(name, empty=0) for name in names}
        clauses = {name: {"ComparisonOperator": "EQ", "AttributeValueList": [values[name]]} for name in names}
        ranged = names[-1:] if names != partition else []
        if self.chance(0.05):
            ranged = [self.pick(*names)]
        for name in ranged:
            clauses[name] = self.clause(self.key_types[name], [*KEY_OPERATORS])
        if len(names) > 1 and self.chance(0.05):
            del clauses[self.pick(*names)]
        # Where a page starts among equal index keys is left open. Only "inverted" has no equal keys.
        if self.chance(0.3 if index == "inverted" else 0.03):
            fits = {name: values[name] for name in "ps" if name in values and self.chance(0.8)}
            request["ExclusiveStartKey"] = {**self.key(), **fits}
        request.update(self.maybe(ScanIndexForward=[False]))
        if older:
            return {**request, "KeyConditions": clauses}
        parts = [
            KEY_OPERATORS[clause["ComparisonOperator"]].format(name, *map(self.literal, clause["AttributeValueList"]))
            for name, clause in self.random.sample(list(clauses.items()), len(clauses))
        ]
        return {**request, "KeyConditionExpression": " AND ".join(parts)}

    def batch_write(self):
        return [{"DeleteRequest": {"Key": self.key()}}] + [{"PutRequest": {"Item": self.item()}} for _ in range(3)]

    def placeholders(self) -> Json:
        both = {"ExpressionAttributeNames": self.names, "ExpressionAttributeValues": self.values}
        return {name: used for name, used in both.items() if used}

    def transaction_item(self, kind: str, table: str, key: Json) -> Json:
        self.names, self.values = {}, {}
        item: Json = {"Key": key}
        if kind == "Put":
            item = {"Item": {**self.item(), **key}}
        self.exact_types = True
        if kind == "Update":
            # A random update often fails, and then the other items of its transaction show little.
            name = self.pick(*self.index_keys)
            value = {"BOOL": True} if self.chance(0.05) else self.key_value(name)
            item["UpdateExpression"] = self.pick(
                lambda: self.update(PATHS),
                lambda: f"SET {name} = {self.literal(value)} REMOVE {self.pick(*ATTRIBUTES)}",
                lambda: f"ADD n {self.literal(self.value('N'))}",
            )()
        if kind == "Get":
            item.update(self.projected(older=False))
        elif kind == "ConditionCheck" or self.chance(0.25):
            item["ConditionExpression"] = self.condition()
            item.update(self.maybe(ReturnValuesOnConditionCheckFailure=["ALL_OLD", "ALL_OLD", "NONE"]))
        self.exact_types = False
        return {kind: {"TableName": table, **item, **self.placeholders()}}

    def subjects(self) -> list[tuple[str, Json]]:
        """The tables and keys of up to four items. Some lists name an item twice."""
        subjects = [(self.table, self.key()) for _ in range(self.pick(1, 2, 3))]
        if self.chance(0.3):
            subjects.insert(self.pick(0, 1), (self.side_table, {"p": self.key()["p"]}))
        if self.chance(0.03):
            subjects[1:2] = subjects[:1]
        return subjects

    def transaction_items(self, *kinds: str) -> list[Json]:
        return [self.transaction_item(self.pick(*kinds), table, key) for table, key in self.subjects()]

    def transaction(self) -> Iterator[tuple[str, Json]]:
        """A transaction. If it commits with a token, the same or another transaction may follow with that token."""

        def request(items: list[Json], **more: str) -> Json:
            return {"TransactItems": items, **more, **self.maybe(ReturnConsumedCapacity=["TOTAL", "INDEXES"])}

        if self.chance(0.25):
            yield "TransactGetItems", request(self.transaction_items("Get"))
            return
        items = self.transaction_items("Put", "Put", "Update", "Update", "Delete", "ConditionCheck")
        for update in (item["Update"] for item in items if "Update" in item):
            if needs_existing_item(update):
                yield "UpdateItem", {"TableName": update["TableName"], "Key": update["Key"]}
        # A token outlives its tables, so a second run of the seed needs other tokens.
        token = {"ClientRequestToken": str(uuid.uuid4())} if self.chance(0.5) else {}
        yield "TransactWriteItems", request(items, **token)
        if not (token and self.succeeded):
            return
        if self.chance(0.7):
            yield "TransactWriteItems", request(items, **token)
        if self.chance(0.3):
            other = {"Put": {"TableName": self.side_table, "Item": {"p": self.key()["p"], "other": {"BOOL": True}}}}
            yield "TransactWriteItems", request([other], **token)

    def request(self):
        """An operation and its parameters."""
        self.names, self.values, older = {}, {}, self.chance(0.2)
        global_reads = [("Query", lambda: self.global_query(older))] * 4
        global_reads.append(("Scan", lambda: self.global_read(older, "ScanFilter")[1]))
        operation, make = self.pick(
            *(global_reads if self.indexes else []),
            ("GetItem", lambda: {"Key": self.key(), "ConsistentRead": True, **self.projected(older)}),
            ("PutItem", lambda: {"Item": self.item(), **self.write(older)}),
            ("DeleteItem", lambda: {"Key": self.key(), **self.write(older)}),
            *[("UpdateItem", lambda: self.update_item(older))] * 4,
            *[("Query", lambda: self.query(older))] * 2,
            ("Scan", lambda: self.read(older, "ScanFilter")),
            ("BatchGetItem", lambda: {"Keys": [self.key(), self.key()], "ConsistentRead": True}),
            ("BatchWriteItem", self.batch_write),
        )
        request, capacity = make(), self.maybe(ReturnConsumedCapacity=["TOTAL", "INDEXES"])
        if operation.startswith("Batch"):
            return operation, {"RequestItems": {self.table: request}, **capacity}
        return operation, {"TableName": self.table, **request, **self.placeholders(), **capacity}

    def requests(self, count: int, statements: Callable[[], Iterator[tuple[str, Json]]]) -> Iterator[tuple[str, Json]]:
        """At least this many requests. The last ones read all that the others have left."""
        if self.indexes:
            yield from self.wrong_definitions()
        for number in range(count):
            if self.indexes and number == count // 2:
                yield "UpdateTable", self.index_update("Create", self.global_index("late"))
                self.indexes.append("late")
            if self.indexes and number == count * 3 // 4:
                deleted = self.indexes.pop(self.pick(0, 1, 2))
                yield "UpdateTable", self.index_update("Delete", {"IndexName": deleted})
            if self.chance(0.3):
                yield from statements()
                continue
            if self.chance(0.2):
                yield from self.transaction()
                continue
            operation, request = self.request()
            if operation == "UpdateItem" and needs_existing_item(request):
                yield "UpdateItem", {"TableName": self.table, "Key": request["Key"]}
            yield operation, request
        for table in (self.table, self.side_table):
            yield "Scan", {"TableName": table, "ConsistentRead": True}
        for index in self.indexes:
            yield "Scan", {"TableName": self.table, "IndexName": index}


def needs_existing_item(update):
    actions = {clause.get("Action", "PUT") for clause in update.get("AttributeUpdates", {}).values()}
    actions.update(update.get("UpdateExpression", "").split())
    return update.get("ReturnValues") == "ALL_OLD" or actions.isdisjoint({"SET", "PUT", "ADD"})
