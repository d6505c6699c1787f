scenario: ring-full-disks
seed: 3
cluster:
  nodes: 7
  spares: 2
  zones: 3
  replication: 3
  partitions: 16
  durability: fsync
  hints_bytes_max: 16777216
  siblings_max: 60
network:
  latency_us: 738
  jitter_us: 602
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
keys: 21
value_bytes: 16
run_ms: 60000
settle_ms: 120000
clients:
- []
- []
- []
- - at_ms: 6276
    key: 12
    what: update
- - at_ms: 7260
    key: 8
    what: delete
- - at_ms: 2193
    key: 2
    what: update
  - at_ms: 2229
    key: 11
    what: update
  - at_ms: 2502
    key: 1
    what: delete
  - at_ms: 2817
    key: 4
    what: get
  - at_ms: 2971
    key: 13
    what: update
  - at_ms: 3123
    key: 10
    what: update
    via: 5
  - at_ms: 3511
    key: 15
    what: get
    via: 2
  - at_ms: 3941
    key: 2
    what: put
  - at_ms: 4243
    key: 14
    what: get
  - at_ms: 4466
    key: 3
    what: get
  - at_ms: 4884
    key: 14
    what: get
    via: 1
  - at_ms: 5318
    key: 5
    what: update
    via: 1
  - at_ms: 5799
    key: 3
    what: get
  - at_ms: 6036
    key: 9
    what: get
  - at_ms: 6519
    key: 8
    what: update
    via: 6
  - at_ms: 6817
    key: 4
    what: get
  - at_ms: 7130
    key: 2
    what: get
  - at_ms: 7317
    key: 5
    what: put
    via: 4
  - at_ms: 7559
    key: 15
    what: get
  - at_ms: 7605
    key: 6
    what: update
  - at_ms: 7757
    key: 3
    what: blind-put
  - at_ms: 7886
    key: 6
    what: update
  - at_ms: 8288
    key: 3
    what: update
  - at_ms: 8689
    key: 3
    what: get
    via: 4
  - at_ms: 8741
    key: 7
    what: update
  - at_ms: 8789
    key: 6
    what: update
    via: 5
  - at_ms: 8847
    key: 7
    what: get
    via: 6
  - at_ms: 9127
    key: 1
    what: get
    via: 3
  - at_ms: 16724
    key: 4
    what: update
    via: 2
faults:
- at_ms: 5248
  for_ms: 8569
  what: !disk-failing
    node: 2
- at_ms: 7666
  for_ms: 8050
  what: !disk-full
    node: 3
edits:
- at_ms: 6888
  via: 0
  edit: !join
    node: 5
