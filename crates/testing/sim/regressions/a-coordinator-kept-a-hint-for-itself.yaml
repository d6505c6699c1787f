scenario: blackouts
seed: 23
cluster:
  nodes: 5
  zones: 3
  replication: 3
  partitions: 16
  durability: fsync
  hints_bytes_max: 16777216
  siblings_max: 60
network:
  latency_us: 190
  jitter_us: 1835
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
keys: 23
value_bytes: 16
run_ms: 29697
settle_ms: 90000
clients:
- []
- []
- []
- - at_ms: 27615
    key: 5
    what: update
- []
- - at_ms: 7718
    key: 4
    what: put
    via: 3
  - at_ms: 10872
    key: 2
    what: blind-put
  - at_ms: 27643
    key: 0
    what: put
faults:
- at_ms: 2500
  for_ms: 40000
  what: !disk-slow
    node: 0
    times: 124
- at_ms: 2500
  for_ms: 40000
  what: !disk-slow
    node: 1
    times: 85
- at_ms: 2500
  for_ms: 40000
  what: !disk-slow
    node: 4
    times: 115
- at_ms: 4734
  for_ms: 79
  what: !crash
    node: 0
    power: true
- at_ms: 11653
  for_ms: 62
  what: !crash
    node: 0
    power: true
- at_ms: 20270
  for_ms: 64
  what: !crash
    node: 0
    power: true
- at_ms: 27697
  for_ms: 441
  what: !crash
    node: 0
    power: true
- at_ms: 27697
  for_ms: 90
  what: !crash
    node: 2
    power: true
- at_ms: 27697
  for_ms: 618
  what: !crash
    node: 3
    power: true
- at_ms: 27697
  for_ms: 576
  what: !crash
    node: 4
    power: true
