scenario: pauses
seed: 0
cluster:
  nodes: 5
  spares: 0
  zones: 5
  replication: 3
  partitions: 16
  durability: fsync
  hints_bytes_max: 16777216
  siblings_max: 60
  collect_every_ms: 10000
  looks_every_ms: 0
network:
  latency_us: 63
  jitter_us: 1637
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
keys: 37
value_bytes: 16
run_ms: 45000
settle_ms: 90000
clients:
- - at_ms: 5000
    key: 1
    what: blind-put
    via: 2
- - at_ms: 40000
    key: 1
    what: get
    via: 0
faults:
- at_ms: 4000
  for_ms: 1100
  what: !disk-slow
    node: 2
    times: 1000000
- at_ms: 5010
  for_ms: 12000
  what: !pause
    node: 2
