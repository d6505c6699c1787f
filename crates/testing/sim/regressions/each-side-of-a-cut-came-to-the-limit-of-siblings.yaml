scenario: wiped-disk
seed: 2
cluster:
  nodes: 5
  spares: 0
  zones: 3
  replication: 3
  partitions: 16
  durability: fsync
  hints_bytes_max: 16777216
  siblings_max: 20
  collect_every_ms: 10000
  looks_every_ms: 0
network:
  latency_us: 108
  jitter_us: 293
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
keys: 3
value_bytes: 16
run_ms: 50000
settle_ms: 90000
clients:
- - at_ms: 40823
    key: 1
    what: get
    via: 1
  - at_ms: 41003
    key: 0
    what: update
    via: 2
  - at_ms: 43103
    key: 0
    what: update
    via: 0
  - at_ms: 46027
    key: 0
    what: update
    via: 0
  - at_ms: 46326
    key: 1
    what: blind-put
    via: 2
  - at_ms: 46804
    key: 1
    what: blind-put
    via: 2
- - at_ms: 33186
    key: 1
    what: update
  - at_ms: 34024
    key: 1
    what: blind-put
    via: 4
  - at_ms: 35421
    key: 1
    what: blind-put
  - at_ms: 36892
    key: 1
    what: blind-put
    via: 0
  - at_ms: 49435
    key: 1
    what: blind-put
    via: 3
- - at_ms: 34667
    key: 0
    what: update
    via: 1
  - at_ms: 35354
    key: 1
    what: put
    via: 0
  - at_ms: 35900
    key: 1
    what: blind-put
    via: 2
  - at_ms: 42116
    key: 1
    what: blind-put
    via: 4
  - at_ms: 42195
    key: 1
    what: blind-put
    via: 2
  - at_ms: 44225
    key: 1
    what: blind-put
    via: 4
  - at_ms: 45206
    key: 1
    what: put
    via: 3
  - at_ms: 48434
    key: 1
    what: blind-put
- - at_ms: 31549
    key: 2
    what: delete
    via: 1
  - at_ms: 31867
    key: 1
    what: get
    via: 1
  - at_ms: 32663
    key: 1
    what: blind-put
    via: 1
  - at_ms: 32730
    key: 0
    what: put
    via: 1
  - at_ms: 33614
    key: 0
    what: update
  - at_ms: 34004
    key: 0
    what: put
    via: 3
  - at_ms: 34181
    key: 0
    what: get
  - at_ms: 34405
    key: 1
    what: blind-put
    via: 4
  - at_ms: 34462
    key: 1
    what: update
    via: 1
  - at_ms: 40914
    key: 1
    what: blind-put
    via: 0
  - at_ms: 48641
    key: 1
    what: blind-put
    via: 0
  - at_ms: 48891
    key: 1
    what: put
    via: 4
  - at_ms: 49035
    key: 1
    what: blind-put
    via: 2
- - at_ms: 31842
    key: 1
    what: put
  - at_ms: 32720
    key: 1
    what: blind-put
  - at_ms: 32760
    key: 1
    what: blind-put
    via: 2
  - at_ms: 36007
    key: 1
    what: put
    via: 2
  - at_ms: 47545
    key: 1
    what: blind-put
    via: 3
- - at_ms: 31286
    key: 2
    what: update
    via: 2
  - at_ms: 32587
    key: 0
    what: get
    via: 1
  - at_ms: 33429
    key: 1
    what: update
    via: 1
  - at_ms: 33799
    key: 1
    what: get
    via: 1
  - at_ms: 34234
    key: 1
    what: blind-put
  - at_ms: 34474
    key: 1
    what: blind-put
    via: 4
  - at_ms: 34475
    key: 2
    what: put
    via: 1
  - at_ms: 34953
    key: 0
    what: blind-put
    via: 0
  - at_ms: 35331
    key: 0
    what: delete
    via: 4
  - at_ms: 37304
    key: 1
    what: blind-put
  - at_ms: 37415
    key: 1
    what: get
    via: 1
  - at_ms: 37665
    key: 0
    what: update
    via: 2
  - at_ms: 37984
    key: 1
    what: get
    via: 4
  - at_ms: 38368
    key: 0
    what: blind-put
    via: 4
  - at_ms: 38604
    key: 1
    what: blind-put
    via: 2
  - at_ms: 40000
    key: 1
    what: update
  - at_ms: 40693
    key: 2
    what: blind-put
    via: 0
  - at_ms: 41082
    key: 0
    what: get
    via: 4
  - at_ms: 41506
    key: 1
    what: update
    via: 4
  - at_ms: 41600
    key: 0
    what: delete
    via: 2
  - at_ms: 41893
    key: 1
    what: update
    via: 3
  - at_ms: 42303
    key: 0
    what: update
    via: 4
  - at_ms: 42634
    key: 0
    what: get
    via: 0
  - at_ms: 42999
    key: 1
    what: get
    via: 2
  - at_ms: 43023
    key: 0
    what: blind-put
    via: 1
  - at_ms: 43472
    key: 2
    what: blind-put
    via: 1
  - at_ms: 43637
    key: 1
    what: blind-put
    via: 3
  - at_ms: 43719
    key: 1
    what: blind-put
    via: 2
  - at_ms: 47254
    key: 1
    what: blind-put
    via: 1
  - at_ms: 48805
    key: 1
    what: put
    via: 2
  - at_ms: 48954
    key: 1
    what: blind-put
faults:
- at_ms: 31150
  for_ms: 9670
  what: !wipe
    node: 1
- at_ms: 40720
  for_ms: 11460
  what: !cut
    from:
    - 1
    - 0
    to:
    - 2
    - 3
    - 4
    both: true
    flap_ms: 0
- at_ms: 43187
  for_ms: 2000
  what: !clone
    node: 2
    of: 1
