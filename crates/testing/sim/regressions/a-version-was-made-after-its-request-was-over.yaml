scenario: pauses
seed: 781460759265693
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
- []
- - at_ms: 10598
    key: 10
    what: update
  - at_ms: 10833
    key: 12
    what: get
    via: 0
  - at_ms: 11211
    key: 15
    what: update
    via: 0
- []
- []
- []
- - at_ms: 15631
    key: 10
    what: get
  - at_ms: 15986
    key: 5
    what: delete
    via: 3
  - at_ms: 16451
    key: 5
    what: get
    via: 2
  - at_ms: 16760
    key: 27
    what: blind-put
    via: 1
  - at_ms: 16861
    key: 17
    what: get
  - at_ms: 17076
    key: 14
    what: get
  - at_ms: 17568
    key: 8
    what: update
  - at_ms: 18133
    key: 8
    what: get
  - at_ms: 18460
    key: 18
    what: update
    via: 1
  - at_ms: 18512
    key: 19
    what: delete
    via: 0
  - at_ms: 20423
    key: 10
    what: get
  - at_ms: 20525
    key: 9
    what: put
    via: 1
  - at_ms: 20964
    key: 14
    what: blind-put
  - at_ms: 21214
    key: 29
    what: update
    via: 0
  - at_ms: 23856
    key: 13
    what: update
    via: 1
  - at_ms: 24738
    key: 8
    what: blind-put
  - at_ms: 25073
    key: 12
    what: blind-put
    via: 1
  - at_ms: 29732
    key: 0
    what: put
    via: 4
  - at_ms: 29893
    key: 15
    what: blind-put
  - at_ms: 33958
    key: 5
    what: update
    via: 1
  - at_ms: 34059
    key: 5
    what: update
  - at_ms: 34284
    key: 30
    what: get
    via: 0
  - at_ms: 34584
    key: 5
    what: delete
  - at_ms: 35584
    key: 13
    what: get
    via: 3
faults:
- at_ms: 10061
  for_ms: 13359
  what: !pause
    node: 0
- at_ms: 15493
  for_ms: 7205
  what: !pause
    node: 4
- at_ms: 16986
  for_ms: 2345
  what: !pause
    node: 3
- at_ms: 19187
  for_ms: 12172
  what: !pause
    node: 1
- at_ms: 29721
  for_ms: 13498
  what: !pause
    node: 1
- at_ms: 31746
  for_ms: 44
  what: !crash
    node: 2
    power: true
- at_ms: 33394
  for_ms: 601
  what: !pause
    node: 1
