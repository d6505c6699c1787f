# shellcheck shell=bash
# How .ci/run runs its steps: their logs and times, lanes beside the main one, and the summary. Sourced.
#
# All processes of a run share the folder $scratch. It has a log for each step, and the files `steps` and `suites`
# with a line for each result.

lanes=()
within=''

begin() {
  scratch=$(mktemp -d)
  export DYNAMO_CI_SCRATCH=$scratch
  touch "$scratch"/{steps,suites}
  trap finish EXIT
  trap 'exit 130' INT TERM
}

record() { printf '%-7s %5d s  %s\n' "$@" >>"$scratch/steps"; } # RESULT SECONDS NAME

has_passed() { grep -qx "passed *[0-9]* s  $1" "$scratch/steps"; } # STEP

# run STEP...: one after another. Never call it in a condition: bash would ignore `set -e` inside the steps.
run() {
  local step began code
  for step in "$@"; do
    printf '\n=== %s\n' "$step"
    began=$SECONDS
    : >"$scratch/$step.log"
    set +e
    (
      set -e
      # The step writes to a file: a process that a failed test leaves behind would keep a pipe open for ever.
      pid=$BASHPID
      tail -n +1 -s 0.1 -f --pid="$pid" "$scratch/$step.log" &
      exec >>"$scratch/$step.log" 2>&1
      "$step"
    ) | cat
    code=$?
    set -e
    if [ $code = 0 ]; then
      record passed $((SECONDS - began)) "$step"
    else
      record FAILED $((SECONDS - began)) "$step"
      # shellcheck disable=SC2154  # .ci/run sets it
      [[ " ${setup[*]} " != *" $step "* ]] || exit $code
    fi
  done
}

# beside FUNCTION ARGUMENT...: starts a lane. It has a session of its own, so it has its own priority, and one signal
# ends all of its processes.
beside() {
  CARGO_TERM_QUIET=true setsid .ci/run --lane "$@" >"$scratch/$1.lane" 2>&1 &
  lanes+=($!)
}

lane() {
  scratch=$DYNAMO_CI_SCRATCH
  echo $$ >"$scratch/$1.pid"
  # shellcheck disable=SC2064  # $1 is this function's
  trap "rm -f '$scratch/$1.pid'" EXIT
  "$@"
}

# shellcheck disable=SC2154  # .ci/run sets the lists
when_idle() { # SECONDS in which the slow steps may begin
  # A kernel with autogroups weighs sessions against each other, and nice counts only within a session.
  [ ! -w /proc/self/autogroup ] || echo 19 >/proc/self/autogroup || true
  renice -n 19 -p $$ >/dev/null
  run "${computing[@]}"
  by_turns $(($1 - SECONDS)) "${slow_computing[@]}"
}

# The step whose turn it is may begin up to 20 minutes late. A run that is later still has to end.
by_turns() { # SECONDS STEP...
  local end=$((SECONDS + $1)) suites=("${@:2}") grace=$((20 * 60)) first suite
  first=$(($(git rev-list --count HEAD) % ${#suites[@]}))
  for suite in "${suites[@]:first}" "${suites[@]:0:first}"; do
    within=$((end > SECONDS ? end - SECONDS : 0))
    if [ $SECONDS -lt $((end + grace)) ]; then run "$suite"; else record 'not run' 0 "$suite"; fi
    grace=0
  done
}

join_lanes() {
  local pid
  printf '\n=== waiting for the steps that run beside the tests\n'
  for pid in "${lanes[@]}"; do wait "$pid" || record FAILED 0 "a lane ended with exit code $?"; done
  lanes=()
  cat "$scratch"/*.lane
}

# Failures come last, because readers begin at the end of a long output, and some systems keep only the end.
finish() {
  local code=$? pid step
  set +e
  for pid in "${lanes[@]}"; do kill -- "-$pid" 2>/dev/null; done
  wait
  [ ! -s "$scratch/suites" ] || { printf '\n=== test suites\n'; sort -k 2,2n "$scratch/suites"; }
  printf '\n=== steps\n'
  cat "$scratch/steps"
  while read -r step; do
    code=1
    [ -f "$scratch/$step.log" ] || continue
    printf '\n=== why %s failed\n' "$step"
    { grep -aE -A 2 '^(FAILED|error)|panicked at' "$scratch/$step.log" || tail -n 20 "$scratch/$step.log"; } |
      cut -c 1-400 | tail -n 60
  done < <(sed -n 's/^FAILED *[0-9]* s  //p' "$scratch/steps")
  echo
  grep -h ^FAILED "$scratch"/{suites,steps}
  if [ $code = 0 ]; then
    echo "passed in $((SECONDS / 60)) min $((SECONDS % 60)) s"
    rm -rf "$scratch"
  else
    echo "FAILED after $((SECONDS / 60)) min $((SECONDS % 60)) s; the logs are in $scratch"
  fi
  exit $code
}
