"""The texts of errors that may differ between the store and dynoxide. All others must be equal."""

import re

OUTSIDE = "The provided starting key is outside query boundaries"

# The store's text is not the one that dynoxide has from DynamoDB. Each pair has a pattern for ours and one for theirs.
OUR_FAULTS = [
    (OUTSIDE, "does not match the range key predicate|can return at most one row"),
    # DynamoDB names the first index by name.
    ("IndexName: (by_i|wide)", "IndexName: (by_g|late)"),
    ("Type mismatch for key", "The provided key element does not match the schema"),
    ("Two document paths overlap", "Two document paths overlap"),
    ("The BETWEEN operator requires", "The BETWEEN operator requires .*; lower bound operand"),
    ("operator or function: (ADD|DELETE), operand type", "operator: (ADD|DELETE), operand type"),
    ("DELETE action is not supported", "DELETE action with value is not supported"),
    ("set  may not be empty|Supplied AttributeValue", "ExpressionAttributeValues contains invalid value"),
]
# Here dynoxide has words of its own, or nothing shows which text is DynamoDB's.
OTHER_WORDS = [
    ("Invalid ProjectionExpression: Syntax error", "Expected number in brackets|Unexpected token in Projection"),
    ("Invalid operator used in KeyConditionExpression", "Unexpected operator in KeyConditionExpression"),
    ("An operand in the update expression has an incorrect data type", "Type mismatch for attribute to update"),
    ("Attempting to create an index which already exists", "Index already exists"),
    ("Requested resource not found: Index", "Requested resource not found: Table"),
    ("Input collection contains duplicates", "Input collection contains duplicates"),
]
# Only the store puts "1 validation error detected" before these texts.
COUNTED_HERE = "Supplied AttributeValue|ADD action is not|set  may not be empty|more than 38 significant digits"
# A request can have two faults, and each side names the first that it finds. One side makes these checks earlier.
# If both sides fail the same check, the texts are compared.
EARLIER_HERE = ["Invalid ProjectionExpression", "Select type ALL_ATTRIBUTES"]
EARLIER_THERE = ["The provided starting key is invalid$"]
TWO_FAULTS = [
    ("can only contain non-primary key attributes", "does not match the range key predicate|at most one row"),
    ("must have equality conditions", "Condition parameter type does not match"),
    ("refers to an attribute that does not exist", "has an incorrect data type"),
    ("Incorrect operand type", "Syntax error"),
]
# The first of several faults in AttributeUpdates is a matter of chance in dynoxide.
ANY_ORDER = ["ADD action is not", "DELETE action (with value )?is not"]


def with_sorted_definitions(text):
    """DynamoDB lists attribute definitions in the order of a hash table."""
    return re.sub(r"(?<=AttributeDefinitions: \[)[^]]*|(?<=keys used: \[)[^]]*", sorted_names, text)


def sorted_names(match):
    return ", ".join(sorted(match[0].split(", ")))


def known_difference(ours, theirs):
    def only(first, second, patterns):
        return any(re.search(pattern, first) and not re.search(pattern, second) for pattern in patterns)

    pairs = OUR_FAULTS + OTHER_WORDS + TWO_FAULTS
    return (
        with_sorted_definitions(ours) == with_sorted_definitions(theirs)
        or any(re.search(here, ours) and re.search(there, theirs) for here, there in pairs)
        or (re.search(COUNTED_HERE, theirs) and ours == f"1 validation error detected: {theirs}")
        or only(ours, theirs, EARLIER_HERE)
        or only(theirs, ours, EARLIER_THERE)
        or (only(ours, theirs, ANY_ORDER) and only(theirs, ours, ANY_ORDER))
    )
