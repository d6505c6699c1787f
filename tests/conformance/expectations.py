"""Compares the results of a suite with its list of expected failures, and with the count in the manual."""

import collections
import pathlib

HERE = pathlib.Path(__file__).parent


def expected_failures(file):
    """Maps each listed test to its reason, and to a text that its error must have."""
    expected = {}
    for block in (HERE / file).read_text().split("\n\n")[1:]:
        reason, text, *names = block.splitlines()
        expected.update({name.strip(): (reason, text.removeprefix("error: ")) for name in names})
    return expected


def surprises(errors, expected):
    for name, error in errors.items():
        if name in expected and not error:
            yield f"{name} passes: remove it from the list of failures"
        elif error and (name not in expected or expected[name][1] not in error):
            yield f"{name} fails: {error!r:.600}"
    yield from (f"{name} did not run" for name in expected.keys() - errors.keys())


def review(errors, file):
    """Prints the counts and returns the problems. `errors` has an empty text for each test that passed."""
    expected = expected_failures(file)
    passed = sum(not error for error in errors.values())
    summary = f"{passed} of {len(errors)} pass"
    print(summary)
    for reason, count in collections.Counter(reason for reason, _ in expected.values()).most_common():
        print(f"{count:4} {reason}")
    problems = list(surprises(errors, expected))
    if summary not in (HERE / "../../docs/using/DIFFERENCES.md").read_text():
        problems.append(f"docs/using/DIFFERENCES.md does not say '{summary}'")
    return problems
