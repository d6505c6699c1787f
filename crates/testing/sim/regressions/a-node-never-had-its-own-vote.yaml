scenario: ring-three
seed: 74
cluster:
  nodes: 4
  spares: 1
  zones: 1
  replication: 3
  partitions: 16
  durability: fsync
  hints_bytes_max: 16777216
  siblings_max: 60
network:
  latency_us: 810
  jitter_us: 377
buckets:
- last_write_wins: false
  r: null
  w: null
  strict: false
- last_write_wins: false
  r: null
  w: null
  strict: true
- last_write_wins: true
  r: null
  w: null
  strict: false
keys: 39
value_bytes: 16
run_ms: 60000
settle_ms: 120000
clients:
- []
- []
- []
- []
- []
- []
faults:
- at_ms: 4004
  for_ms: 56500
  what: !crash
    node: 2
    power: false
edits:
- at_ms: 12000
  via: 0
  edit: !replace
    node: 2
    with: 3
