scenario: stream-losses
seed: 1
cluster:
  nodes: 3
  spares: 0
  zones: 1
  replication: 1
  partitions: 8
  durability: fsync
  hints_bytes_max: 16777216
  siblings_max: 60
  collect_every_ms: 600000
  looks_every_ms: 0
network:
  latency_us: 936
  jitter_us: 662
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
- at_ms: 3700
  for_ms: 50
  what: !roll-back
    node: 2
- at_ms: 10000
  for_ms: 50
  what: !roll-back
    node: 2
table:
  items: 4
  requests: []
calls:
- at_ms: 3000
  what: create-streamed
  item: 0
  via: 0
- at_ms: 3400
  what: follow
  item: 0
  via: 0
- at_ms: 3500
  what: follow
  item: 0
  via: 0
- at_ms: 3500
  what: tag
  item: 0
  via: 0
- at_ms: 3600
  what: follow
  item: 0
  via: 0
- at_ms: 3750
  what: tag
  item: 1
  via: 0
- at_ms: 4000
  what: tag
  item: 2
  via: 0
- at_ms: 4250
  what: tag
  item: 3
  via: 0
- at_ms: 4500
  what: tag
  item: 4
  via: 0
- at_ms: 4750
  what: tag
  item: 5
  via: 0
- at_ms: 5000
  what: tag
  item: 6
  via: 0
- at_ms: 5250
  what: tag
  item: 7
  via: 0
