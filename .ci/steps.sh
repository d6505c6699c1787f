# shellcheck shell=bash disable=SC2154
# The steps of .ci/run. Each installs what it needs, so each can run alone. Sourced.

# Each call names the whole workspace. With fewer packages, dependencies get other features and are built again.
suite() {
  local runner
  runner="CARGO_TARGET_$(rustc -vV | sed -n 's/^host: //p' | tr 'a-z-' 'A-Z_')_RUNNER"
  env "$runner=$PWD/.ci/runner" cargo test --workspace --locked --no-fail-fast "$@"
}

# For suites whose tests keep a core busy each. With more of them at a time, the idle work of their nodes fills the
# cores: the suite takes twice as long, and nodes miss their deadlines.
busy_suite() { RUST_TEST_THREADS=$(nproc) suite "$@"; }

# All optimised steps share this build. The feature only makes the known-bad variants available.
optimised=(--profile checked --features dynamo-sim/known-bad)

# The small test gives the dependencies the features that they have in `cargo test`.
programs() { cargo build --workspace --locked --test connections "$@"; }

apt_get() { flock /tmp/dynamo-apt.lock apt-get -qq "$@"; }

package_index() { compgen -G '/var/lib/apt/lists/*_Packages*' >/dev/null || apt_get update; }

debian() { # PROGRAM [PACKAGE...]: installs them if the program is missing
  command -v "$1" >/dev/null || { apt_get update && apt_get install -y --no-install-recommends "$@"; }
}

# Checks

format() { cargo fmt --all -- --check; }

clippy() {
  # With --tests or --all-targets, cargo would leave out the named suites. --benches brings the unit tests.
  cargo clippy --workspace --locked --features dynamo-sim/known-bad --lib --bins --examples --benches \
    --test '*' -- -D warnings
  .ci/purity
}

scripts() {
  .ci/lint --prove
  .ci/lint
}

docs() { RUSTDOCFLAGS="-D warnings" cargo doc --workspace --no-deps --locked; }

dependencies() { .ci/licences; }

# Suites

tests() { suite; } # the README's command

operator() { # and the other crates that need Kubernetes' libraries, which take minutes to build
  DYNAMO_CI_PACKAGES='dynamo-operator dynamo-crd dynamo-kubectl dynamo-test-apiserver dynamo-e2e-client xtask' \
    suite --lib --bin kubectl-dynamo --bin dynamo-e2e-client --bin xtask --test rules --test xtask
}

recorded() {
  debian faketime
  suite --test recorded
}

commands() { busy_suite --test commands; }

faults() { busy_suite --test faults; }

recovery() {
  debian faketime
  suite --test recovery
}

long() { # [TEST_BINARY...]
  local names=("$@")
  [ $# -gt 0 ] || mapfile -t names < <(sed -n 's/^long:\([^ ]*\).*/\1/p' .ci/subjects)
  suite "${optimised[@]}" "${names[@]/#/--test=}"
}

soak() {
  package_index
  suite "${optimised[@]}" --test soak
}

cgroups_v2() {
  apt_get update # Debian's mirrors keep only the newest kernels.
  apt_get install -y --no-install-recommends qemu-system-x86 e2fsprogs
  programs "${optimised[@]}" --bin=dynamo
  e2e/cgroups-v2/run "$CARGO_TARGET_DIR/checked/dynamo"
}

sdk() {
  debian chromium fonts-dejavu-core
  .ci/s3
  suite --test sdk -- --skip moves:: --skip teams::
}

moves() { suite --test sdk -- moves::; }

teams() {
  debian chromium fonts-dejavu-core
  .ci/s3
  suite --test sdk -- teams:: --skip teams::retries
}

retries() { suite --test sdk -- teams::retries --nocapture; }

conformance() {
  .ci/s3
  suite --test conformance
}

clients() { # [kcl | opentofu | vault | airflow]
  .ci/s3
  suite --test clients -- "$@"
}

s3() {
  package_index
  .ci/s3
  suite --test s3 -- --skip clouds::
}

clouds() {
  .ci/clouds
  suite --test s3 -- clouds::
}

released() {
  .ci/released
  busy_suite --test released
}

promtool() ( # Only the program: installing the package would also start a server.
  local program=$cache/dynamo-promtool/promtool
  [ ! -x "$program" ] || return 0
  mkdir -p "${program%/*}"
  cd "$scratch" || return
  apt_get update
  apt_get download prometheus
  dpkg --fsys-tarfile prometheus_*.deb | tar xO ./usr/bin/promtool >"$program.new"
  chmod +x "$program.new"
  mv "$program.new" "$program"
)

kubernetes() { # [oldest | newest]
  DYNAMO_KUBERNETES=${1:-$DYNAMO_KUBERNETES}
  e2e/kind/build control-plane
  e2e/kind/build helm
  promtool
  suite --test kubernetes
}

benchmarks() { # that they work; docs/bench/run measures
  e2e/kind/build control-plane # for etcd
  debian ip iproute2
  debian iptables
  debian mkfs.ext4 e2fsprogs
  suite --bin dynamo-bench --test benchmarks
}

paper() { suite "${optimised[@]}" --test paper; }

# The simulator

simulator() { # [SEEDS]. Only the default number is sure to reach each rare branch.
  local base=${DYNAMO_SEED:-0} coverage=(--require-coverage)
  [ $# = 0 ] || coverage=()
  long sim
  "$CARGO_TARGET_DIR/checked/dynamo-sim" --seeds "$base..$((base + ${1:-3000}))" "${coverage[@]}"
}

known_bad() { suite "${optimised[@]}" --test known_bad; }

instructions() {
  debian valgrind
  .ci/instructions
}

# In kind

trained() { e2e/images/train; }

scenarios() { # [NAME...]
  local folder plain=(dynamo dynamo-operator dynamo-e2e-client kubectl-dynamo kubectl_complete-dynamo)
  echo "in the $DYNAMO_KUBERNETES supported Kubernetes"
  e2e/kind/docker-up
  e2e/kind/build
  programs "${plain[@]/#/--bin=}"
  folder=$(mktemp -d -p "$scratch")
  ln -sr "${plain[@]/#/$CARGO_TARGET_DIR/debug/}" "$folder"
  if [ -n "${DYNAMO_TRAINED:-}" ]; then
    ln -sfr "$DYNAMO_TRAINED"/{dynamo,dynamo-node} "$folder"
  else
    # Six unoptimised nodes on two slow cores keep a moving partition sealed for longer than a write waits.
    programs "${optimised[@]}" --bin=dynamo-node
    ln -sr "$CARGO_TARGET_DIR/checked/dynamo-node" "$folder"
  fi
  DYNAMO_BINARIES=$folder e2e/run "$@"
}

# As a reader runs it, with the default Kubernetes. The newest would have to be compiled, too.
kind_tour() { env -u DYNAMO_KUBERNETES .ci/tour docs/operating/KIND.md; }

# What users install

installs() {
  .ci/install build "$scratch/installed"
  .ci/install try "$scratch/installed"
}

tour() { .ci/tour README.md && .ci/tour docs/using/TOUR.md; }

release() { # [unoptimised]. Scenario 29 installs the charts and the manifest.
  local folder
  folder=$(mktemp -d -p "$scratch")
  debian jq
  .ci/release --tag "v$(sed -n 's/^appVersion: //p' charts/dynamo-operator/Chart.yaml)"
  if .ci/release --tag v0.0.0 2>/dev/null; then return 1; fi
  if [ $# != 0 ]; then
    export DYNAMO_BINARIES=$CARGO_TARGET_DIR/debug
    programs --bin={dynamo,kubectl-dynamo,kubectl_complete-dynamo}
  fi
  .ci/release "$folder/release"
  .ci/install unpack "$folder/release" "$folder/unpacked"
}

images() { # [dockerfile]. The programs are not optimised.
  e2e/kind/docker-up
  if [ $# != 0 ]; then
    e2e/images/from-dockerfile try
  else
    programs --bin={dynamo,dynamo-node,dynamo-operator}
    DYNAMO_BINARIES=$CARGO_TARGET_DIR/debug e2e/images/build try node operator
  fi
  e2e/images/try try
}
