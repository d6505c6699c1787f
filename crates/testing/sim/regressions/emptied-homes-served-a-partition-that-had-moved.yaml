scenario: index-losses
seed: 82043827530607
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
run_ms: 20053
settle_ms: 150000
clients:
- []
- []
- []
faults:
- at_ms: 4489
  for_ms: 50
  what: !roll-back
    node: 1
- at_ms: 9906
  for_ms: 1295
  what: !crash
    node: 2
    power: true
- at_ms: 10768
  for_ms: 1207
  what: !crash
    node: 2
    power: false
- at_ms: 11927
  for_ms: 52
  what: !roll-back
    node: 1
- at_ms: 11927
  for_ms: 173
  what: !wipe
    node: 0
- at_ms: 11927
  for_ms: 7000
  what: !cut
    from:
    - 3
    to:
    - 0
    - 1
    - 2
    both: true
    flap_ms: 0
edits:
- at_ms: 10427
  via: 1
  edit: !join
    node: 3
table:
  items: 48
  requests:
  - at_ms: 18053
    item: 20
    what: add
    via: 0
calls:
- at_ms: 12680
  what: tag
  item: 21
  via: 3
