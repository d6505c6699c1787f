scenario: ring-changes
seed: 1795296455531
cluster:
  nodes: 7
  spares: 2
  zones: 3
  replication: 3
  partitions: 16
  durability: fsync
  hints_bytes_max: 16777216
  siblings_max: 60
  collect_every_ms: 10000
network:
  latency_us: 85
  jitter_us: 1245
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
keys: 29
value_bytes: 16
run_ms: 52000
settle_ms: 120000
clients:
- []
- []
- []
- []
- []
- []
faults:
- at_ms: 17748
  for_ms: 7357
  what: !crash
    node: 3
    power: false
edits:
- at_ms: 25147
  via: 3
  edit: !leave
    node: 2
- at_ms: 50000
  via: 0
  edit: !join
    node: 2
