"""Random PartiQL requests for the tables of generate.py. The invalid statements are in partiql_faults.txt.

The statements avoid what dynoxide lacks. dynoxide_differences.txt lists these cases.
"""

import pathlib
import re
import uuid
from collections.abc import Callable, Iterator

from generate import ATTRIBUTES, GLOBAL_KEYS, PATHS, SCALARS, WRONG_VALUES, Generator, Json

FAULTS = [
    line
    for line in pathlib.Path(__file__).with_name("partiql_faults.txt").read_text(encoding="utf-8").splitlines()
    if line and not line.startswith("#")
]
# Each seed sends its share of the faults, so this many consecutive seeds send all of them.
SEEDS_FOR_ALL_FAULTS = 8
TYPE_NAMES = ["MISSING", "MISSING", "NULL", "BOOL", "BOOLEAN", "BLOB", "STRING", "NUMERIC", "STRUCT", "TUPLE", "LIST"]
RETURNING = [f" RETURNING {which} {when} *" for which in ("ALL", "MODIFIED") for when in ("OLD", "NEW")]


class Unpaged(dict):
    """A request for a SELECT whose pages and capacity may differ between the two sides."""


class Unordered(Unpaged):
    """The order of the items may differ too."""


def spelled(value: Json) -> str | None:
    """The value as a literal. A wrong value has none, nor has a value that holds a binary."""
    if value in WRONG_VALUES:
        return None
    ((kind, inner),) = value.items()
    if kind == "S":
        return "'" + inner.replace("'", "''") + "'"
    if kind == "N":
        return inner
    if kind in ("BOOL", "NULL"):
        return str(inner) if kind == "BOOL" else "null"
    if kind in ("SS", "NS"):
        return f"<<{', '.join(str(spelled({kind[0]: member})) for member in inner)}>>"
    if kind in ("B", "BS"):
        return None
    parts = [spelled(element) for element in (inner if kind == "L" else inner.values())]
    if None in parts:
        return None
    if kind == "L":
        return f"[{', '.join(map(str, parts))}]"
    return "{" + ", ".join(f"'{name}': {part}" for name, part in zip(inner, parts)) + "}"


class Statements:
    """Makes statements in which `$0`, `$1`, ... stand for values. `bound` turns these into literals or parameters."""

    def __init__(self, generator: Generator):
        self.generator, self.table, self.key_types = generator, generator.table, generator.key_types
        self.pick, self.chance = generator.pick, generator.chance
        self.some, self.maybe = generator.some, generator.maybe
        self.values: list[Json] = []

    def hold(self, value: Json) -> str:
        self.values.append(value)
        return f"${len(self.values) - 1}"

    def value(self, kind: str, odd: float = 0) -> str:
        return self.hold(self.generator.value(kind, odd, nested=True))

    def bound(self, text: str, literals: float = 0.6) -> Json:
        parameters = []

        def bind(match: re.Match[str]) -> str:
            value = self.values[int(match[1])]
            # Like DynamoDB, dynoxide refuses the NextToken of a statement that has a list or map as a parameter.
            is_document = text.upper().startswith("SELECT") and value.keys() & {"L", "M"}
            if (literal := spelled(value)) and (is_document or self.chance(literals)):
                return literal
            parameters.append(value)
            return "?"

        text = re.sub(r"\$(\d+)", bind, text)
        return {"Statement": text, **({"Parameters": parameters} if parameters else {})}

    def varied(self, text: str) -> Json:
        """Like `bound`, with other cases, white space and comments."""
        if self.chance(0.1):
            text = text.replace(" WHERE ", self.pick("\n\tWHERE ", " /* ? */ WHERE ", " -- it's\nWHERE "))
        return self.bound((text.lower() if self.chance(0.2) else text) + self.pick("", "", "", ";", " ; "))

    def quoted(self, path: str) -> str:
        return re.sub("[a-z]+", r'"\g<0>"', path) if self.chance(0.2) else path

    def operand(self, kind: str, besides: str, paths: dict[str, str], odd: float = 0) -> str:
        others = [path for path in paths if paths[path] == kind and path != besides]
        return self.quoted(self.pick(*others)) if others and self.chance(0.2) else self.value(kind, odd)

    def between(self, kind: str) -> str:
        return f"BETWEEN {' AND '.join(map(self.hold, self.generator.bounds(kind)))}"

    def test(self, paths: dict[str, str]) -> str:
        plain, kind = self.pick(*paths.items())
        path, scalar = self.quoted(plain), kind[0] if kind[0] in SCALARS else "N"
        order, negation = self.pick("<", "<=", ">", ">="), self.pick("", "", "NOT ")
        # In `contains`, dynoxide finds no binary, and compares numbers by their spelling.
        member = scalar.replace("B", "S")
        return self.pick(
            lambda: f"{path} {self.pick('=', '<>', '!=')} {self.operand(kind, plain, paths, odd=0.1)}",
            lambda: f"{path} {order} {self.operand(scalar, plain, paths)}",
            lambda: f"{self.value(scalar)} {self.pick(order, '=', '<>')} {path}",
            lambda: f"{path} {negation}{self.between(scalar)}",
            lambda: f"{path} {negation}IN [{self.operand(kind, plain, paths)}, {self.value(kind)}]",
            lambda: f"{path} IN ({self.value(scalar)}, {self.value(scalar)})",
            lambda: f"{path} IS {negation}{self.pick(*TYPE_NAMES)}",
            lambda: f"{path} IS {negation}MISSING",
            lambda: f"attribute_{self.pick('', 'not_')}exists({path}){self.pick('', '', ' = FALSE', ' <> FALSE')}",
            lambda: f"attribute_type({path}, {self.hold({'S': self.pick(kind, 'S')})})",
            lambda: f"begins_with({path}, {self.value(scalar.replace('N', 'S'))})",
            lambda: f"contains({path}, {self.hold({member: self.pick(*SCALARS[member][:6])})})",
            lambda: f"size({path}) {self.pick('=', '<>', order)} {self.value('N')}",
        )()

    def condition(self, paths: dict[str, str] = PATHS, depth: int = 2) -> str:
        if depth == 0 or self.chance(0.6):
            return self.pick("", "", "NOT ") + self.test(paths)
        both = f"{self.condition(paths, depth - 1)} {self.pick('AND', 'OR')} {self.condition(paths, depth - 1)}"
        return f"{self.pick('', 'NOT ')}({both})"

    def all_of(self, *parts: str) -> str:
        return " AND ".join(self.generator.random.sample(parts, len(parts)))

    def where(self, key: Json, conditional: float) -> str:
        parts = [f"{self.quoted(name)} = {self.hold(value)}" for name, value in key.items()]
        return f"WHERE {self.all_of(*parts, *([self.condition()] if self.chance(conditional) else []))}"

    def projection(self, paths: dict[str, str]) -> str:
        if self.chance(0.6):
            return "*"
        # A result names a path by its last name, so `m.n` and `n` would collide.
        chosen = {path.rpartition(".")[2]: path for path in self.some([*paths, "p", "s"], 2)}
        return ", ".join(map(self.quoted, chosen.values()))

    def key_value(self, name: str, odd: float = 0.03) -> str:
        kind = self.key_types[name]
        return self.value(kind, odd=0.5) if self.chance(odd) else self.hold({kind: self.pick(*SCALARS[kind][:3])})

    def sort_condition(self, name: str) -> str:
        kind = self.key_types[name]
        choices = [lambda: f"{name} {self.pick('=', '<', '<=', '>', '>=')} {self.value(kind)}"] * 3
        choices.append(lambda: f"{name} {self.between(kind)}")
        if kind != "N":
            choices.append(lambda: f"begins_with({name}, {self.value(kind)})")
        return self.pick(*choices)()

    def source(self) -> tuple[str | None, dict[str, str]]:
        """An index or none, and the paths besides the keys that it holds."""
        # PartiQL refuses an index with a key of several attributes, so such an index is seldom chosen.
        readable = [name for name in self.generator.indexes if name not in ("wide", "late") or self.chance(0.1)]
        index = self.pick(None, None, None, "by_i", *readable)
        if index == "by_i" and self.generator.projection == "INCLUDE":
            return index, {path: kind for path, kind in PATHS.items() if re.match("[nm]\\b", path)}
        if index in GLOBAL_KEYS and self.generator.projections[index]["ProjectionType"] == "KEYS_ONLY":
            return index, {}
        return index, PATHS

    def key_condition(self, partition: str, sort: str | None) -> tuple[list[str], int]:
        """The conditions on the keys, and the number of key ranges. A scan has 0."""

        def one_range() -> list[str]:
            equal = self.pick("{} = {}", "{} = {}", "{} IN [{}]").format(partition, self.key_value(partition))
            return [equal, *([self.sort_condition(sort)] if sort and self.chance(0.6) else [])]

        def with_sort(*conditions: str) -> list[str]:
            """The partition key has the right type, because dynoxide does not check it beside two conditions."""
            return [f"{partition} = {self.key_value(partition, odd=0)}", *conditions]

        def several(name: str) -> str:
            kind = self.key_types[name]
            values = self.generator.random.sample(SCALARS[kind][:4], self.pick(2, 3))
            return f"{name} IN [{', '.join(self.hold({kind: value}) for value in values)}]"

        choices = [lambda: (one_range(), 1)] * 5 + [
            lambda: ([], 0),
            lambda: ([f"{partition} {self.pick('<>', '>')} {self.value(self.key_types[partition])}"], 0),
            lambda: ([several(partition), *one_range()[1:]], 2),
            lambda: ([f"({self.all_of(*one_range())} OR {self.all_of(*one_range())})"], 2),
        ]
        if sort:
            choices += [
                lambda: ([self.sort_condition(sort)], 0),
                lambda: (with_sort(several(sort)), 2),
                lambda: (with_sort(self.sort_condition(sort), self.sort_condition(sort)), 2),
                lambda: (with_sort(f"NOT {self.sort_condition(sort)}"), 2),
            ]
        return self.pick(*choices)()

    def select(self) -> Json:
        index, paths = self.source()
        partitions, sorts = GLOBAL_KEYS.get(index or "", (["p"], ["i" if index else "s"]))
        partition, sort = partitions[0], sorts[0] if sorts else None
        parts, ranges = self.key_condition(partition, sort)
        # Sometimes a statement names an attribute that its global index lacks.
        depth = 2
        if index in GLOBAL_KEYS and not paths and self.chance(0.15):
            paths, depth = PATHS, 0
        condition = self.condition(paths, depth) if paths and self.chance(0.5) else ""
        # dynoxide takes each alternative of a filter for a key range: it scans, and refuses most orders.
        has_alternatives = re.search(r"\bOR\b|NOT \(", condition)
        parts += [condition] if condition else []
        order = ""
        if not has_alternatives and self.chance(0.3 if ranges else 0.03):
            names = self.pick([partition], [partition, sort or partition], [sort or partition])
            # dynoxide takes two ranges of one partition key for two partition keys.
            if parts and " OR " in parts[0]:
                names = [partition, *names]
            order = " ORDER BY " + ", ".join(name + self.pick("", " ASC", " DESC") for name in dict.fromkeys(names))
        source = f'"{self.table}"' + (self.pick(f".{index}", f'."{index}"') if index else "")
        where = f" WHERE {self.all_of(*parts)}" if parts else ""
        request = self.varied(f"SELECT {self.projection(paths)} FROM {source}{where}{order}")
        request.update(self.maybe(Limit=[1, 3, 5]), ConsistentRead=index not in GLOBAL_KEYS or self.chance(0.03))
        if any(value.keys() & {"L", "M"} for value in request.get("Parameters", [])):
            request.pop("Limit", None)
        has_ties = index in GLOBAL_KEYS and index != "inverted"
        if has_ties or not (order or ranges == 1):
            return Unordered(request)
        if ranges > 1 or has_alternatives:
            # The order is fixed, but dynoxide evaluates more items than the key ranges hold.
            return Unpaged(request) if order else Unordered(request)
        return request

    def assignment(self, plain: str, kind: str) -> str:
        path = self.quoted(plain)
        choices = [lambda: f"SET {path} = {self.value(kind, odd=0.06)}", lambda: f"REMOVE {path}"]
        if plain in self.generator.index_keys:
            return self.pick(f"SET {path} = {self.hold(self.generator.key_value(plain))}", f"REMOVE {path}")
        # dynoxide takes only unquoted paths without a list index as operands.
        if kind == "N":
            right = self.pick("n", "m.n", self.value(kind), self.value(kind))
            choices.append(lambda: f"SET {path} = {self.pick('n', 'm.n')} {self.pick(*'+-')} {right}")
        if kind == "L":
            first, second = (self.pick("l", "m.l", self.value(kind)) for _ in range(2))
            choices.append(lambda: f"SET {path} = list_append({first}, {second})")
        if kind in ("SS", "NS", "BS"):
            choices += [lambda: f"SET {path} = set_{self.pick('add', 'delete')}({path}, {self.value(kind)})"] * 3
        return self.pick(*choices)()

    def write(self, table: str, key: Json, returning: float) -> Json:
        kind, where = self.pick("INSERT", "UPDATE", "UPDATE", "UPDATE", "DELETE"), self.where(key, conditional=0.3)
        if kind == "INSERT":
            item = {name: self.value(kind, odd=0.06) for name, kind in ATTRIBUTES.items() if self.chance(0.85)}
            keys = {name: self.generator.key_value(name) for name in self.generator.index_keys if self.chance(0.85)}
            item.update({name: self.hold(value) for name, value in {**keys, **key}.items()})
            pairs = ", ".join(f"'{name}': {value}" for name, value in item.items())
            text = f'INSERT INTO "{table}" VALUE {{{pairs}}}'
        elif kind == "DELETE":
            text = f'DELETE FROM "{table}" {where}' + (RETURNING[0] if self.chance(returning) else "")
        else:
            targets = self.some([*PATHS.items(), *self.generator.index_keys.items()])
            # Paths that overlap are among the faults.
            inner = tuple(path + step for path, _ in targets for step in ".[")
            changes = " ".join(self.assignment(path, kind) for path, kind in targets if not path.startswith(inner))
            if self.chance(0.5):
                changes = re.sub(r"(SET (?:(?! REMOVE ).)*?) SET ", r"\1, ", changes)
            text = f'FROM "{table}" {where} {changes}' if self.chance(0.05) else f'UPDATE "{table}" {changes} {where}'
            text += self.pick(*RETURNING) if self.chance(returning) else ""
        return {**self.varied(text), **self.maybe(ReturnValuesOnConditionCheckFailure=["ALL_OLD", "ALL_OLD", "NONE"])}

    def get(self, table: str, key: Json) -> Json:
        return self.varied(f'SELECT {self.projection(PATHS)} FROM "{table}" {self.where(key, conditional=0)}')

    def fault(self, text: str) -> Json:
        """Fills in a line of partiql_faults.txt."""
        kinds = self.key_types
        key = {name: self.hold({kinds[name]: SCALARS[kinds[name]][0]}) for name in "ps"}
        other = {name: "'a'" if kinds[name] == "N" else "1" for name in "ps"}
        words = {"T": f'"{self.table}"', "KEY": f"p = {key['p']} AND s = {key['s']}", "P": key["p"], "S": key["s"]}
        words.update(P2=self.hold({kinds["p"]: SCALARS[kinds["p"]][1]}), WRONG_P=other["p"], WRONG_S=other["s"])
        text = re.sub(r"\$([A-Z][A-Z_2]*)", lambda match: words[match[1]], text)
        return self.bound(re.sub(r"«(\d+) (.*?)»", lambda match: match[2] * int(match[1]), text), literals=1)

    def members(self, make: Callable[[str, Json], Json]) -> list[Json]:
        """Up to four statements. Some lists name an item twice, mix reads with writes, or hold an invalid statement."""
        members = [make(table, key) for table, key in self.generator.subjects()]
        if self.chance(0.12):
            odd = self.pick(
                lambda: self.fault(self.pick("SELECT * FROM $T WHERE", "DELETE FROM $T WHERE $KEY AND n = ?")),
                lambda: self.get(self.table, self.generator.key()),
                lambda: make("missing", self.generator.key()),
                lambda: {**make(self.table, self.generator.key()), "Parameters": [self.pick(*WRONG_VALUES)]},
            )()
            members.insert(self.pick(0, 1), odd)
        return members

    def batch(self) -> Json:
        if self.chance(0.4):
            return {"Statements": [{**member, "ConsistentRead": True} for member in self.members(self.get)]}
        return {"Statements": self.members(lambda *subject: self.write(*subject, returning=0.3))}

    def transaction(self) -> Iterator[Json]:
        """A transaction. If it writes and commits with a token, the same or another one may follow with that token."""
        if self.chance(0.3):
            yield {"TransactStatements": self.members(self.get)}
            return
        members = self.members(lambda *subject: self.write(*subject, returning=0.01))
        token = {"ClientRequestToken": str(uuid.uuid4())} if self.chance(0.5) else {}
        yield {"TransactStatements": members, **token}
        if token and self.generator.succeeded:
            other = self.bound(f'DELETE FROM "{self.table}" {self.where(self.generator.key(), conditional=0)}')
            yield {"TransactStatements": self.pick(members, members, [other]), **token}

    def requests(self) -> Iterator[tuple[str, Json]]:
        """One random request, or two with the same token."""
        self.values = []
        operation, make = self.pick(
            *[("ExecuteStatement", lambda: [self.select()])] * 3,
            *[("ExecuteStatement", lambda: [self.write(self.table, self.generator.key(), returning=0.6)])] * 2,
            ("BatchExecuteStatement", lambda: [self.batch()]),
            ("ExecuteTransaction", self.transaction),
        )
        for request in make():
            request.update(self.maybe(ReturnConsumedCapacity=["TOTAL", "INDEXES"]))
            yield operation, request

    def wrong_requests(self, seed: int) -> Iterator[tuple[str, Json]]:
        """The seed's share of the invalid statements and parameters. Each goes alone through each operation."""
        key = {name: {self.key_types[name]: SCALARS[self.key_types[name]][0]} for name in "ps"}
        item = {**key, "t": {"S": "a"}, "n": {"N": "1"}, "ss": {"SS": ["a"]}, "l": {"L": []}, "m": {"M": {}}}
        yield "PutItem", {"TableName": self.table, "Item": item}
        good = self.fault("SELECT * FROM $T WHERE $KEY")
        members = [{"Statement": ""}, {"Statement": "x" * 8193}, {"Parameters": []}]
        members += [{"ReturnValuesOnConditionCheckFailure": "ALL_NEW"}]
        members += [{"Parameters": [*good.get("Parameters", []), wrong]} for wrong in WRONG_VALUES]
        singles = [*members, {"Limit": 0}, {"NextToken": "!"}, {"ReturnConsumedCapacity": "SOME"}]
        requests = [("ExecuteStatement", {**good, **fault}) for fault in singles]
        requests += [("ExecuteStatement", {**self.fault(text), "ConsistentRead": True}) for text in FAULTS]
        for operation, name, most in (
            ("BatchExecuteStatement", "Statements", 25),
            ("ExecuteTransaction", "TransactStatements", 100),
        ):
            lists = [[], [{"Statement": "x"}] * (most + 1), *([{**good, **fault}] for fault in members)]
            lists += [[self.fault(text)] for text in FAULTS]
            requests += [(operation, {name: statements}) for statements in lists]
        yield from requests[seed % SEEDS_FOR_ALL_FAULTS :: SEEDS_FOR_ALL_FAULTS]
