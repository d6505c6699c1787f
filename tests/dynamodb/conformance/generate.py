"""Random requests for one table. Few names and values are used, so that requests often meet each other's items.

The generator avoids the cases in which dynoxide differs from DynamoDB. docs/using/DYNAMODB-SUPPORT.md lists them, and
crates/dynamodb tests them.
"""

import random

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
    **{"BETWEEN": 2, "IN": 3, "NULL": 0, "NOT_NULL": 0},
}


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.table = f"random-{seed}"
        self.key_types = {name: "SNB"[(seed + offset) % 3] for offset, name in enumerate("psi")}
        self.projection = ["ALL", "INCLUDE"][seed % 2]
        self.names, self.values = {}, {}

    def pick(self, *choices):
        return self.random.choice(choices)

    def chance(self, probability):
        return self.random.random() < probability

    def some(self, choices, most=3):
        return self.random.sample(list(choices), self.random.randint(1, most))

    def maybe(self, **choices):
        return {name: self.pick(*values) for name, values in choices.items() if self.chance(0.5)}

    def definition(self):
        def keys(sort):
            return [{"AttributeName": "p", "KeyType": "HASH"}, {"AttributeName": sort, "KeyType": "RANGE"}]

        projection = {"ProjectionType": self.projection}
        if self.projection == "INCLUDE":
            projection["NonKeyAttributes"] = ["n", "m"]
        return {
            "TableName": self.table,
            "AttributeDefinitions": [{"AttributeName": n, "AttributeType": t} for n, t in self.key_types.items()],
            "KeySchema": keys("s"),
            "LocalSecondaryIndexes": [{"IndexName": "by_i", "KeySchema": keys("i"), "Projection": projection}],
            "BillingMode": "PAY_PER_REQUEST",
        }

    def value(self, kind, odd=0.06, nested=False):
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

    def item(self):
        kinds = {**ATTRIBUTES, "i": self.key_types["i"]}
        item = {name: self.value(kind) for name, kind in kinds.items() if self.chance(0.85)}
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
        for path, kind in self.some([*paths.items(), ("i", self.key_types["i"])]):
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

    def batch_write(self):
        return [{"DeleteRequest": {"Key": self.key()}}] + [{"PutRequest": {"Item": self.item()}} for _ in range(3)]

    def request(self):
        """An operation and its parameters."""
        self.names, self.values, older = {}, {}, self.chance(0.2)
        operation, make = self.pick(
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
        placeholders = {"ExpressionAttributeNames": self.names, "ExpressionAttributeValues": self.values}
        request.update({name: used for name, used in placeholders.items() if used})
        return operation, {"TableName": self.table, **request, **capacity}

    def requests(self, count):
        """At least this many requests. The last one reads all that the others have left."""
        for _ in range(count):
            operation, request = self.request()
            if operation == "UpdateItem" and needs_existing_item(request):
                yield "UpdateItem", {"TableName": self.table, "Key": request["Key"]}
            yield operation, request
        yield "Scan", {"TableName": self.table, "ConsistentRead": True}


def needs_existing_item(update):
    actions = {clause.get("Action", "PUT") for clause in update.get("AttributeUpdates", {}).values()}
    actions.update(update.get("UpdateExpression", "").split())
    return update.get("ReturnValues") == "ALL_OLD" or actions.isdisjoint({"SET", "PUT", "ADD"})
