scenario: operator-chaos
seed: 2
cluster:
  nodes: 6
  spares: 1
  zones: 1
  replication: 3
  partitions: 16
  durability: fsync
  hints_bytes_max: 16777216
  siblings_max: 60
  collect_every_ms: 10000
  looks_every_ms: 0
network:
  latency_us: 730
  jitter_us: 533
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
keys: 9
value_bytes: 16
run_ms: 120000
settle_ms: 300000
clients:
- - at_ms: 13765
    key: 3
    what: update
  - at_ms: 14599
    key: 2
    what: get
  - at_ms: 25541
    key: 1
    what: get
- - at_ms: 13945
    key: 3
    what: get
  - at_ms: 14088
    key: 2
    what: get
  - at_ms: 15551
    key: 0
    what: get
  - at_ms: 16104
    key: 2
    what: blind-put
  - at_ms: 16523
    key: 6
    what: update
  - at_ms: 17094
    key: 5
    what: get
  - at_ms: 18699
    key: 0
    what: get
  - at_ms: 19702
    key: 3
    what: get
  - at_ms: 21045
    key: 5
    what: update
  - at_ms: 21905
    key: 5
    what: put
  - at_ms: 21998
    key: 4
    what: get
  - at_ms: 22911
    key: 5
    what: update
  - at_ms: 28457
    key: 2
    what: update
  - at_ms: 28490
    key: 1
    what: get
  - at_ms: 29230
    key: 0
    what: get
  - at_ms: 30259
    key: 4
    what: get
  - at_ms: 35541
    key: 2
    what: update
- - at_ms: 14128
    key: 0
    what: get
  - at_ms: 14726
    key: 3
    what: delete
  - at_ms: 17746
    key: 1
    what: get
  - at_ms: 18732
    key: 2
    what: get
  - at_ms: 19821
    key: 0
    what: get
  - at_ms: 21716
    key: 2
    what: update
  - at_ms: 22264
    key: 3
    what: blind-put
  - at_ms: 23020
    key: 2
    what: update
  - at_ms: 24711
    key: 1
    what: update
  - at_ms: 25357
    key: 0
    what: update
  - at_ms: 25482
    key: 1
    what: blind-put
  - at_ms: 25888
    key: 2
    what: get
  - at_ms: 26692
    key: 2
    what: update
  - at_ms: 27225
    key: 3
    what: put
  - at_ms: 27960
    key: 3
    what: update
  - at_ms: 27990
    key: 1
    what: get
  - at_ms: 29016
    key: 3
    what: delete
  - at_ms: 29661
    key: 2
    what: blind-put
  - at_ms: 30372
    key: 8
    what: get
  - at_ms: 30673
    key: 3
    what: blind-put
  - at_ms: 31019
    key: 4
    what: get
  - at_ms: 31714
    key: 5
    what: update
  - at_ms: 32189
    key: 3
    what: blind-put
  - at_ms: 32894
    key: 0
    what: get
  - at_ms: 35661
    key: 8
    what: get
  - at_ms: 36344
    key: 1
    what: delete
  - at_ms: 37328
    key: 5
    what: blind-put
  - at_ms: 38997
    key: 4
    what: get
  - at_ms: 39700
    key: 1
    what: update
  - at_ms: 42452
    key: 0
    what: get
  - at_ms: 42802
    key: 1
    what: get
  - at_ms: 43634
    key: 0
    what: get
  - at_ms: 43918
    key: 2
    what: put
  - at_ms: 44428
    key: 4
    what: blind-put
  - at_ms: 45899
    key: 3
    what: get
  - at_ms: 46796
    key: 0
    what: get
  - at_ms: 48737
    key: 1
    what: put
  - at_ms: 51197
    key: 0
    what: blind-put
  - at_ms: 54218
    key: 3
    what: update
  - at_ms: 62594
    key: 8
    what: blind-put
faults:
- at_ms: 13000
  for_ms: 110000
  what: !disk-slow
    node: 0
    times: 321
- at_ms: 13000
  for_ms: 110000
  what: !disk-slow
    node: 1
    times: 321
- at_ms: 13000
  for_ms: 110000
  what: !disk-slow
    node: 2
    times: 321
edits:
- at_ms: 40100
  via: 0
  edit: cancel
tending:
  operators: 1
  deeds:
  - at_ms: 15000
    deed: !scale
      replicas: 4
  - at_ms: 30375
    deed: !rough-weather
      for_s: 31
  - at_ms: 30532
    deed: !edit-by-hand
      node: 3
  - at_ms: 40000
    deed: !scale
      replicas: 5
