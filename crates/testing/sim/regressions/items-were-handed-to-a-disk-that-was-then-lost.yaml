scenario: loss-most-disks
seed: 224
cluster:
  nodes: 4
  spares: 1
  zones: 1
  replication: 1
  partitions: 8
  durability: fsync
  hints_bytes_max: 16777216
  siblings_max: 60
  collect_every_ms: 3000
  looks_every_ms: 0
network:
  latency_us: 316
  jitter_us: 142
  zone_us: 0
buckets:
- last_write_wins: false
  r: null
  w: null
  strict: false
- last_write_wins: false
  r: null
  w: null
  strict: true
keys: 24
value_bytes: 16
run_ms: 12000
settle_ms: 150000
clients: []
faults:
- {at_ms: 3000, for_ms: 9000, what: !disk-slow {node: 0, times: 72}}
- {at_ms: 5790, for_ms: 100, what: !wipe {node: 3}}
edits:
- {at_ms: 5000, via: 2, edit: !join {node: 3}}
table:
  items: 4
  requests:
  - {at_ms: 3000, item: 2, what: put, via: 1}
  - {at_ms: 3000, item: 3, what: put, via: 1}
