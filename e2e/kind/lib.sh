# shellcheck shell=bash
# What the scripts here share: versions, the cache, steps with logs, and which tools are used. Sourced.
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=versions
. "$here/versions"
cache=${DYNAMO_KIND_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/dynamo-kind}

# Chooses the version of Kubernetes. The oldest version's programs are in the folder of the shared tools. The newest
# version has its own folder, with links to those tools. `bin` is the folder of the chosen version.
tools=$cache/bin
case ${DYNAMO_KUBERNETES:-oldest} in
  oldest) KUBERNETES=$OLDEST_KUBERNETES of_version='' modules=$here/go/kube ;;
  newest) KUBERNETES=$NEWEST_KUBERNETES of_version=newest/ modules=$here/go/kube-newest ;;
  *) echo "error: DYNAMO_KUBERNETES is oldest or newest, not '$DYNAMO_KUBERNETES'" >&2; exit 1 ;;
esac
bin=$tools/$of_version
bin=${bin%/}

say() { printf '%s  %s\n' "$(date +%T)" "$*" >&2; }
die() { printf 'error: %s\n' "$*" >&2; exit 1; }

# step NAME VERSION COMMAND...: runs the command and logs its output, unless a stamp says that it has run for this
# version. An unfinished step leaves no stamp, so it starts again.
step() {
  local name=$1 version=$2 rc=0 log=$cache/log/$1.log stamp=$cache/stamps/$1
  shift 2
  [ "$(cat "$stamp" 2>/dev/null)" = "$version" ] && return
  mkdir -p "$(dirname "$log")" "$(dirname "$stamp")"
  rm -f "$stamp"
  say "$name"
  local began=$SECONDS
  # `set -e` holds in this subshell, wherever the function was called from.
  set +e; (set -e; "$@") >"$log" 2>&1 </dev/null; rc=$?; set -e
  if [ $rc -ne 0 ]; then
    tail -n 15 "$log" >&2
    die "$name failed (exit code $rc); all of its output: $log"
  fi
  printf %s "$version" >"$stamp"
  say "$name: done in $((SECONDS - began)) s"
}

# Only one build runs at a time. Others wait, and then use its result.
lock() {
  mkdir -p "$cache"
  exec 9>"$cache/lock"
  flock -n 9 || { say "another build is under way: waiting for it"; flock 9; }
}

minor() { sed -n 's/.*v\{0,1\}[0-9][0-9]*\.\([0-9][0-9]*\)\..*/\1/p' <<<"$1" | head -1; }

# Whether the tool that is on the PATH already can be used with what is built here.
fits() { # TOOL
  local version
  case $1 in
    # kubectl works with an API server that is one minor version older or newer.
    kubectl)
      version=$(kubectl version --client 2>/dev/null | sed -n 's/^Client Version: //p')
      local difference=$(($(minor "${version:-v0.0.0}") - $(minor "v$KUBERNETES")))
      [ "${difference#-}" -le 1 ] ;;
    # A node image fits one version of kind. If you supply the image, you have to make sure of that.
    kind)
      version=$(kind version 2>/dev/null | grep -o 'v[0-9.]*' | head -1)
      [ -n "$version" ] && { [ -n "${DYNAMO_KIND_IMAGE:-}" ] || [ "$(minor "$version")" = "$(minor "$KIND")" ]; } ;;
    helm) helm version --short 2>/dev/null | grep -qE '^v(3\.1[4-9]|3\.[2-9][0-9]|4)\b' ;;
  esac
}

# Which tool is used: the PATH's where there is one that fits, else the one that is built here.
tool() { # TOOL
  local found path
  path=${PATH//$bin:/}
  found=$(PATH=${path//$tools:/} command -v "$1" || true)
  if [ -n "$found" ] && PATH=$(dirname "$found"):$PATH fits "$1"; then echo "$found"; else echo "$bin/$1"; fi
}
