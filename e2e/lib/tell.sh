# shellcheck shell=bash
# Progress messages, waits and assertions for scenarios. Sourced by lib/scenario.
# shellcheck disable=SC2154

told() { printf '%s    %s\n' "$(date +%T)" "$*" >&2; }

# begins WHAT: announces the next part of a scenario.
begins() { printf '%s  - %s\n' "$(date +%T)" "$*" >&2; }

fails() { printf '%s    FAILED: %s\n' "$(date +%T)" "$*" >&2; exit 1; }

# wait_for SECONDS WHAT COMMAND...: repeats the command until it succeeds. The command's last line of output says why it
# still fails. That line is printed when it changes, and when time is up.
wait_for() {
  local seconds=$1 what=$2 until=$((SECONDS + $1)) why='' before='' began=$SECONDS
  shift 2
  while ! why=$("$@" 2>&1 | tail -n 1; exit "${PIPESTATUS[0]}"); do
    [ "$SECONDS" -lt "$until" ] || fails "not within $seconds s: $what (${why:-no reason was given})"
    [ "$why" = "$before" ] || told "waiting: ${why:-$what}"
    before=$why
    sleep 1
  done
  told "$what (after $((SECONDS - began)) s)"
}

# figure NAME VALUE: records a measurement.
figure() { printf 'figure %s.%s %s\n' "${namespace#e2e-}" "$1" "$2"; }

# is ACTUAL EXPECTED WHAT
is() { [ "$1" = "$2" ] || fails "$3: expected $2, found $1"; }

# at_most ACTUAL LIMIT WHAT
at_most() { [ "${1%.*}" -le "$2" ] || fails "$3: $1, and at most $2 was expected"; }
