scenario: long-life
seed: 1
cluster:
  nodes: 3
  spares: 0
  zones: 1
  replication: 2
  partitions: 8
  durability: fsync
  hints_bytes_max: 16777216
  siblings_max: 60
  collect_every_ms: 10000
network:
  latency_us: 1000
  jitter_us: 500
buckets:
- last_write_wins: false
  r: null
  w: null
  strict: false
keys: 4
value_bytes: 16
run_ms: 20000
settle_ms: 120000
clients:
- []
faults:
- at_ms: 5020
  for_ms: 200
  what: !wipe
    node: 2
edits:
- at_ms: 5000
  via: 0
  edit: !leave
    node: 1
