scenario: transaction-faults
seed: 2
cluster:
  nodes: 3
  spares: 0
  zones: 1
  replication: 3
  partitions: 8
  durability: fsync
  hints_bytes_max: 16777216
  siblings_max: 60
  collect_every_ms: 3000
  looks_every_ms: 0
network:
  latency_us: 200
  jitter_us: 431
  zone_us: 0
buckets:
- last_write_wins: false
  r: null
  w: null
  strict: true
keys: 2
value_bytes: 16
run_ms: 10000
settle_ms: 150000
clients: []
faults:
- at_ms: 2900
  for_ms: 1000
  what: !bad
    from:
    - 1
    to:
    - 0
    slow_us: 300000
    loss: 0
    duplicate: 0
    reorder: 0
- at_ms: 2900
  for_ms: 1000
  what: !bad
    from:
    - 1
    to:
    - 2
    slow_us: 300000
    loss: 0
    duplicate: 0
    reorder: 0
table:
  items: 4
  requests: []
calls:
- at_ms: 3000
  what: audit
  item: 2
  via: 1
- at_ms: 3001
  what: create-bank
  item: 16
  via: 0
