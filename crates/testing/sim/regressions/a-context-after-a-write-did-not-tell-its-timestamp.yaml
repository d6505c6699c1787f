scenario: clocks
seed: 10
cluster:
  nodes: 5
  spares: 0
  zones: 3
  replication: 3
  partitions: 16
  durability: fsync
  hints_bytes_max: 16777216
  siblings_max: 60
network:
  latency_us: 91
  jitter_us: 658
buckets:
- last_write_wins: true
  r: null
  w: null
  strict: false
- last_write_wins: true
  r: null
  w: null
  strict: false
- last_write_wins: false
  r: null
  w: null
  strict: false
keys: 23
value_bytes: 16
run_ms: 36000
settle_ms: 90000
clients:
- []
- []
- - at_ms: 28901
    key: 13
    what: blind-put
- []
- []
- - at_ms: 25328
    key: 13
    what: update
  - at_ms: 26128
    key: 2
    what: get
    via: 1
  - at_ms: 30100
    key: 13
    what: put
    via: 1
faults:
- at_ms: 19339
  for_ms: 9069
  what: !clock
    node: 3
    by_ms: 76618
- at_ms: 24926
  for_ms: 4934
  what: !crash
    node: 1
    power: true
