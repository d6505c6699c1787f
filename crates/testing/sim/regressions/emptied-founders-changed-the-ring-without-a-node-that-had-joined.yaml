scenario: loss-after-join
seed: 175
cluster:
  nodes: 6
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
  latency_us: 194
  jitter_us: 1905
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
run_ms: 30000
settle_ms: 150000
clients:
- - at_ms: 2094
    key: 3
    what: get
    via: 2
  - at_ms: 2847
    key: 10
    what: blind-put
    via: 0
  - at_ms: 4025
    key: 4
    what: get
    via: 2
  - at_ms: 4808
    key: 6
    what: blind-put
    via: 4
  - at_ms: 5158
    key: 3
    what: get
    via: 4
  - at_ms: 6313
    key: 17
    what: delete
    via: 5
  - at_ms: 7220
    key: 4
    what: update
    via: 4
  - at_ms: 7987
    key: 0
    what: get
  - at_ms: 8922
    key: 9
    what: update
  - at_ms: 9982
    key: 7
    what: get
  - at_ms: 10932
    key: 15
    what: blind-put
  - at_ms: 11415
    key: 13
    what: delete
  - at_ms: 12796
    key: 3
    what: update
  - at_ms: 13633
    key: 17
    what: update
    via: 4
  - at_ms: 14634
    key: 1
    what: update
    via: 3
  - at_ms: 15502
    key: 14
    what: blind-put
    via: 5
  - at_ms: 16570
    key: 11
    what: blind-put
    via: 5
  - at_ms: 17351
    key: 5
    what: get
    via: 0
  - at_ms: 18288
    key: 7
    what: get
  - at_ms: 19440
    key: 18
    what: update
    via: 5
  - at_ms: 20335
    key: 11
    what: get
  - at_ms: 21080
    key: 5
    what: get
    via: 3
  - at_ms: 22288
    key: 11
    what: get
  - at_ms: 23282
    key: 8
    what: delete
    via: 0
  - at_ms: 24465
    key: 6
    what: update
    via: 1
  - at_ms: 25515
    key: 4
    what: delete
  - at_ms: 26338
    key: 0
    what: delete
  - at_ms: 27499
    key: 5
    what: get
  - at_ms: 28280
    key: 7
    what: get
  - at_ms: 29771
    key: 4
    what: blind-put
    via: 2
faults:
- at_ms: 6690
  for_ms: 11762
  what: !crash
    node: 2
    power: false
- at_ms: 11452
  for_ms: 450
  what: !wipe
    node: 0
- at_ms: 11452
  for_ms: 1011
  what: !wipe
    node: 4
- at_ms: 11452
  for_ms: 484
  what: !wipe
    node: 1
- at_ms: 11452
  for_ms: 192
  what: !wipe
    node: 3
- at_ms: 11452
  for_ms: 10445
  what: !crash
    node: 5
    power: false
edits:
- at_ms: 7000
  via: 0
  edit: !join
    node: 5
- at_ms: 15952
  via: 0
  edit: !leave
    node: 0
- at_ms: 22452
  via: 2
  edit: accept-loss
- at_ms: 25000
  via: 2
  edit: !join
    node: 5
