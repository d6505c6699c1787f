scenario: table-crashes
seed: 5035
cluster:
  nodes: 5
  spares: 0
  zones: 3
  replication: 3
  partitions: 16
  durability: fsync
  hints_bytes_max: 16777216
  siblings_max: 60
  collect_every_ms: 10000
  looks_every_ms: 0
network:
  latency_us: 165
  jitter_us: 697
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
keys: 6
value_bytes: 16
run_ms: 15000
settle_ms: 1500000
clients: []
faults:
- at_ms: 10000
  for_ms: 1000
  what: !crash
    node: 4
    power: false
- at_ms: 10500
  for_ms: 2800
  what: !crash
    node: 1
    power: false
- at_ms: 10500
  for_ms: 2800
  what: !crash
    node: 2
    power: false
table:
  items: 16
  requests:
  - at_ms: 12100
    item: 0
    what: get
    via: 4
    must_succeed: true
