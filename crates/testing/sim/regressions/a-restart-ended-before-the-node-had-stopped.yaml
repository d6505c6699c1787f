scenario: types-faults
seed: 270107082
cluster:
  nodes: 5
  spares: 0
  zones: 1
  replication: 3
  partitions: 16
  durability: fsync
  hints_bytes_max: 16777216
  siblings_max: 60
  collect_every_ms: 10000
  looks_every_ms: 0
network:
  latency_us: 660
  jitter_us: 1522
  zone_us: 0
buckets:
- last_write_wins: false
  r: null
  w: null
  strict: true
- last_write_wins: false
  r: null
  w: null
  strict: true
- last_write_wins: false
  r: null
  w: null
  strict: true
- last_write_wins: false
  r: null
  w: null
  strict: false
- last_write_wins: false
  r: null
  w: null
  strict: false
- last_write_wins: false
  r: null
  w: null
  strict: false
- last_write_wins: false
  r: null
  w: null
  strict: false
- last_write_wins: false
  r: null
  w: null
  strict: false
- last_write_wins: false
  r: null
  w: null
  strict: false
typed: true
keys: 14
value_bytes: 16
run_ms: 18202
settle_ms: 90000
clients:
- []
- []
- []
- []
- []
- - at_ms: 11831
    key: 9
    what: update
faults:
- at_ms: 10523
  for_ms: 5297
  what: !crash
    node: 0
    power: true
- at_ms: 10601
  for_ms: 111
  what: !restart
    node: 1
- at_ms: 16202
  for_ms: 55
  what: !restart
    node: 2
