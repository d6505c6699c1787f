# shellcheck shell=bash
# How .ci/run runs its steps: their logs and times, lanes beside the main one, and the summary. Sourced.
#
# All processes of a run share the folder $scratch. It has a log for each step, and the files `steps` and `suites`
# with a line for each result.

lanes=()

begin() {
  scratch=$(mktemp -d)
  export DYNAMO_CI_SCRATCH=$scratch
  touch "$scratch"/{steps,suites,choice}
  trap finish EXIT
  trap 'exit 130' INT TERM
}

record() { printf '%-7s %5d s  %s\n' "$@" >>"$scratch/steps"; } # RESULT SECONDS NAME

# run STEP...: one after another. Never call it in a condition: bash would ignore `set -e` inside the steps.
run() {
  local step arguments began code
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
      IFS=:, read -ra arguments <<<"$step"
      "${arguments[@]}"
    ) | cat
    code=$?
    set -e
    if [ $code = 0 ]; then
      record passed $((SECONDS - began)) "$step"
    else
      record FAILED $((SECONDS - began)) "$step"
    fi
  done
}

# beside STEP...: starts a lane at the lowest priority. It has a session of its own, so one signal
# ends all of its processes.
beside() {
  CARGO_TERM_QUIET=true setsid .ci/run --lane "$@" >"$scratch/$1.lane" 2>&1 &
  lanes+=($!)
}

lane() {
  scratch=$DYNAMO_CI_SCRATCH
  # A kernel with autogroups weighs sessions against each other, and nice counts only within a session.
  [ ! -w /proc/self/autogroup ] || echo 19 >/proc/self/autogroup || true
  renice -n 19 -p $$ >/dev/null
  run "$@"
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
  awk '$1 == "left" { all = all " " $2 } END { if (all) print "changed, but not run: .ci/run" all }' "$scratch/choice"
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
