scenario: table-disks
seed: 3
cluster:
  nodes: 2
  spares: 0
  zones: 1
  replication: 2
  partitions: 8
  durability: fsync
  hints_bytes_max: 16777216
  siblings_max: 60
  collect_every_ms: 3000
  looks_every_ms: 0
network:
  latency_us: 382
  jitter_us: 1675
buckets:
- last_write_wins: false
  r: null
  w: null
  strict: true
keys: 2
value_bytes: 16
run_ms: 30000
settle_ms: 150000
clients: []
faults:
- at_ms: 6317
  for_ms: 62
  what: !disk-failing
    node: 1
- at_ms: 9558
  for_ms: 6038
  what: !disk-failing
    node: 1
- at_ms: 14206
  for_ms: 3510
  what: !cut
    from:
    - 1
    to:
    - 0
    both: false
    flap_ms: 0
- at_ms: 16940
  for_ms: 471
  what: !disk-full
    node: 0
- at_ms: 20190
  for_ms: 81
  what: !disk-slow
    node: 0
    times: 300
- at_ms: 24451
  for_ms: 2268
  what: !disk-full
    node: 0
- at_ms: 24666
  for_ms: 1127
  what: !cut
    from:
    - 0
    to:
    - 1
    both: true
    flap_ms: 0
- at_ms: 27147
  for_ms: 297
  what: !disk-failing
    node: 0
- at_ms: 29934
  for_ms: 109
  what: !disk-failing
    node: 0
table:
  items: 16
  requests:
  - at_ms: 3000
    item: 5
    what: delete-if
    via: 0
  - at_ms: 3034
    item: 0
    what: eventual-query
    via: 1
  - at_ms: 3064
    item: 10
    what: put-if
    via: 1
  - at_ms: 3104
    item: 5
    what: delete-if
    via: 0
  - at_ms: 3127
    item: 3
    what: delete-if
    via: 0
  - at_ms: 3166
    item: 9
    what: eventual-get
    via: 1
  - at_ms: 3204
    item: 7
    what: put-if
    via: 1
  - at_ms: 3226
    item: 4
    what: put
    via: 0
  - at_ms: 3232
    item: 0
    what: query
    via: 0
  - at_ms: 3235
    item: 2
    what: eventual-get
    via: 0
  - at_ms: 3247
    item: 6
    what: get
    via: 0
  - at_ms: 3549
    item: 2
    what: put-if
    via: 0
  - at_ms: 3628
    item: 1
    what: get
    via: 0
  - at_ms: 3648
    item: 12
    what: delete-if
    via: 0
  - at_ms: 3648
    item: 5
    what: add
    via: 0
  - at_ms: 3687
    item: 4
    what: add
    via: 1
  - at_ms: 3715
    item: 0
    what: get
    via: 0
  - at_ms: 3729
    item: 13
    what: add
    via: 0
  - at_ms: 3854
    item: 13
    what: delete
    via: 0
  - at_ms: 3890
    item: 13
    what: eventual-get
    via: 0
  - at_ms: 3919
    item: 11
    what: get
    via: 0
  - at_ms: 3958
    item: 2
    what: delete-if
    via: 0
  - at_ms: 3959
    item: 0
    what: add
    via: 1
  - at_ms: 3980
    item: 14
    what: add
    via: 1
  - at_ms: 4001
    item: 0
    what: put-if
    via: 0
  - at_ms: 4166
    item: 8
    what: add
    via: 1
  - at_ms: 4170
    item: 14
    what: add
    via: 1
  - at_ms: 4218
    item: 0
    what: put-if
    via: 1
  - at_ms: 4251
    item: 1
    what: put
    via: 0
  - at_ms: 4375
    item: 14
    what: get
    via: 0
  - at_ms: 4423
    item: 5
    what: add
    via: 0
  - at_ms: 4435
    item: 9
    what: eventual-get
    via: 0
  - at_ms: 4464
    item: 5
    what: put-if
    via: 0
  - at_ms: 4470
    item: 7
    what: put-if
    via: 0
  - at_ms: 4484
    item: 4
    what: delete-if
    via: 1
  - at_ms: 4521
    item: 14
    what: put-if
    via: 1
  - at_ms: 4561
    item: 11
    what: add
    via: 0
  - at_ms: 5330
    item: 13
    what: get
    via: 1
  - at_ms: 5347
    item: 4
    what: get
    via: 1
  - at_ms: 5407
    item: 14
    what: eventual-query
    via: 0
  - at_ms: 5441
    item: 5
    what: add
    via: 1
  - at_ms: 5473
    item: 2
    what: add
    via: 0
  - at_ms: 5483
    item: 2
    what: delete
    via: 0
  - at_ms: 5491
    item: 15
    what: eventual-get
    via: 0
  - at_ms: 5540
    item: 8
    what: add
    via: 1
  - at_ms: 5546
    item: 9
    what: get
    via: 1
  - at_ms: 5576
    item: 7
    what: put-if
    via: 1
  - at_ms: 5963
    item: 12
    what: eventual-get
    via: 1
  - at_ms: 6037
    item: 13
    what: put
    via: 1
  - at_ms: 6067
    item: 3
    what: eventual-get
    via: 1
  - at_ms: 6089
    item: 14
    what: put-if
    via: 1
  - at_ms: 6128
    item: 1
    what: put
    via: 0
  - at_ms: 6133
    item: 15
    what: get
    via: 0
  - at_ms: 6326
    item: 10
    what: get
    via: 1
  - at_ms: 6331
    item: 4
    what: query
    via: 1
  - at_ms: 6358
    item: 6
    what: add
    via: 1
  - at_ms: 6374
    item: 6
    what: get
    via: 1
  - at_ms: 8372
    item: 6
    what: delete-if
    via: 0
  - at_ms: 8409
    item: 10
    what: put-if
    via: 0
  - at_ms: 8551
    item: 5
    what: eventual-get
    via: 0
  - at_ms: 8691
    item: 4
    what: add
    via: 0
  - at_ms: 8701
    item: 1
    what: add
    via: 0
  - at_ms: 8745
    item: 13
    what: put-if
    via: 0
  - at_ms: 13983
    item: 1
    what: get
    via: 0
  - at_ms: 14013
    item: 0
    what: eventual-get
    via: 0
  - at_ms: 14026
    item: 5
    what: add
    via: 1
  - at_ms: 14109
    item: 10
    what: put-if
    via: 1
  - at_ms: 14219
    item: 8
    what: put-if
    via: 1
  - at_ms: 14369
    item: 7
    what: delete
    via: 1
  - at_ms: 14546
    item: 11
    what: eventual-get
    via: 0
  - at_ms: 14585
    item: 9
    what: get
    via: 1
  - at_ms: 14626
    item: 6
    what: add
    via: 0
  - at_ms: 14649
    item: 12
    what: add
    via: 1
  - at_ms: 15490
    item: 1
    what: add
    via: 1
  - at_ms: 15522
    item: 15
    what: get
    via: 0
  - at_ms: 15534
    item: 12
    what: put-if
    via: 0
  - at_ms: 15555
    item: 5
    what: add
    via: 0
  - at_ms: 15581
    item: 12
    what: add
    via: 1
  - at_ms: 15611
    item: 0
    what: delete
    via: 0
  - at_ms: 15620
    item: 12
    what: get
    via: 1
  - at_ms: 15638
    item: 14
    what: delete
    via: 0
  - at_ms: 15644
    item: 8
    what: add
    via: 0
  - at_ms: 15666
    item: 8
    what: get
    via: 0
  - at_ms: 15677
    item: 11
    what: put-if
    via: 1
  - at_ms: 15683
    item: 9
    what: put
    via: 0
  - at_ms: 15773
    item: 11
    what: eventual-get
    via: 1
  - at_ms: 15790
    item: 6
    what: query
    via: 1
  - at_ms: 15807
    item: 13
    what: delete
    via: 1
  - at_ms: 15846
    item: 15
    what: add
    via: 0
  - at_ms: 15876
    item: 15
    what: put
    via: 1
  - at_ms: 15909
    item: 7
    what: delete
    via: 1
  - at_ms: 15923
    item: 0
    what: add
    via: 0
  - at_ms: 16071
    item: 2
    what: put
    via: 0
  - at_ms: 16090
    item: 2
    what: eventual-get
    via: 0
  - at_ms: 16127
    item: 13
    what: put-if
    via: 1
  - at_ms: 16142
    item: 4
    what: add
    via: 1
  - at_ms: 16149
    item: 1
    what: delete-if
    via: 1
  - at_ms: 16158
    item: 5
    what: add
    via: 0
  - at_ms: 16189
    item: 1
    what: eventual-get
    via: 1
  - at_ms: 16217
    item: 9
    what: add
    via: 1
  - at_ms: 16235
    item: 11
    what: query
    via: 0
  - at_ms: 16253
    item: 13
    what: add
    via: 1
  - at_ms: 16266
    item: 11
    what: add
    via: 0
  - at_ms: 18117
    item: 12
    what: put-if
    via: 1
  - at_ms: 18144
    item: 7
    what: get
    via: 0
  - at_ms: 18170
    item: 6
    what: eventual-get
    via: 1
  - at_ms: 18194
    item: 0
    what: get
    via: 0
  - at_ms: 18233
    item: 2
    what: eventual-get
    via: 1
  - at_ms: 18242
    item: 14
    what: eventual-get
    via: 0
  - at_ms: 18265
    item: 6
    what: get
    via: 1
  - at_ms: 18317
    item: 0
    what: get
    via: 1
  - at_ms: 18529
    item: 0
    what: add
    via: 1
  - at_ms: 19144
    item: 9
    what: add
    via: 1
  - at_ms: 19164
    item: 11
    what: add
    via: 1
  - at_ms: 19190
    item: 3
    what: get
    via: 1
  - at_ms: 19193
    item: 6
    what: put-if
    via: 0
  - at_ms: 19252
    item: 11
    what: delete-if
    via: 0
  - at_ms: 19286
    item: 9
    what: put-if
    via: 1
  - at_ms: 19364
    item: 5
    what: add
    via: 0
  - at_ms: 19395
    item: 8
    what: put
    via: 1
  - at_ms: 19411
    item: 1
    what: add
    via: 1
  - at_ms: 19437
    item: 10
    what: add
    via: 0
  - at_ms: 19449
    item: 13
    what: put
    via: 1
  - at_ms: 19456
    item: 6
    what: put-if
    via: 0
  - at_ms: 19958
    item: 3
    what: eventual-get
    via: 0
  - at_ms: 19974
    item: 3
    what: get
    via: 1
  - at_ms: 22342
    item: 14
    what: put-if
    via: 0
  - at_ms: 22353
    item: 5
    what: add
    via: 1
  - at_ms: 22356
    item: 12
    what: add
    via: 1
  - at_ms: 22358
    item: 3
    what: add
    via: 0
  - at_ms: 22391
    item: 11
    what: get
    via: 1
  - at_ms: 22417
    item: 10
    what: add
    via: 1
  - at_ms: 22422
    item: 2
    what: delete
    via: 1
  - at_ms: 22453
    item: 7
    what: get
    via: 0
  - at_ms: 22478
    item: 8
    what: eventual-get
    via: 1
  - at_ms: 22510
    item: 1
    what: put-if
    via: 1
  - at_ms: 22795
    item: 11
    what: delete
    via: 0
  - at_ms: 22824
    item: 7
    what: query
    via: 1
  - at_ms: 22862
    item: 7
    what: delete-if
    via: 0
  - at_ms: 23012
    item: 11
    what: add
    via: 1
  - at_ms: 23016
    item: 12
    what: put
    via: 0
  - at_ms: 23048
    item: 10
    what: get
    via: 1
  - at_ms: 23157
    item: 12
    what: put-if
    via: 0
  - at_ms: 23180
    item: 3
    what: add
    via: 0
  - at_ms: 24574
    item: 9
    what: add
    via: 1
  - at_ms: 24715
    item: 2
    what: put-if
    via: 1
  - at_ms: 24720
    item: 15
    what: add
    via: 0
  - at_ms: 24728
    item: 14
    what: add
    via: 0
  - at_ms: 24742
    item: 10
    what: get
    via: 0
  - at_ms: 24777
    item: 13
    what: put
    via: 0
  - at_ms: 24797
    item: 7
    what: add
    via: 1
  - at_ms: 24926
    item: 10
    what: delete-if
    via: 1
  - at_ms: 24959
    item: 1
    what: put-if
    via: 0
  - at_ms: 25012
    item: 8
    what: eventual-query
    via: 1
  - at_ms: 25057
    item: 10
    what: eventual-get
    via: 0
  - at_ms: 25092
    item: 9
    what: get
    via: 1
  - at_ms: 25109
    item: 12
    what: add
    via: 0
  - at_ms: 25135
    item: 5
    what: get
    via: 0
  - at_ms: 25162
    item: 14
    what: delete-if
    via: 1
  - at_ms: 25179
    item: 15
    what: put-if
    via: 0
  - at_ms: 25214
    item: 4
    what: delete
    via: 1
  - at_ms: 25239
    item: 15
    what: put-if
    via: 1
  - at_ms: 25243
    item: 4
    what: add
    via: 0
  - at_ms: 25243
    item: 10
    what: eventual-get
    via: 0
  - at_ms: 25296
    item: 9
    what: put-if
    via: 1
  - at_ms: 28238
    item: 14
    what: eventual-query
    via: 0
  - at_ms: 28251
    item: 13
    what: get
    via: 1
  - at_ms: 28871
    item: 2
    what: put-if
    via: 0
  - at_ms: 28888
    item: 8
    what: add
    via: 0
  - at_ms: 28914
    item: 11
    what: add
    via: 1
  - at_ms: 28932
    item: 2
    what: add
    via: 0
  - at_ms: 28936
    item: 12
    what: get
    via: 0
  - at_ms: 28985
    item: 2
    what: get
    via: 1
  - at_ms: 29041
    item: 1
    what: add
    via: 1
  - at_ms: 29152
    item: 1
    what: delete
    via: 1
  - at_ms: 29173
    item: 6
    what: delete-if
    via: 1
  - at_ms: 29198
    item: 11
    what: query
    via: 0
  - at_ms: 29470
    item: 2
    what: put-if
    via: 0
  - at_ms: 29476
    item: 3
    what: delete-if
    via: 0
  - at_ms: 29558
    item: 5
    what: get
    via: 0
  - at_ms: 29579
    item: 10
    what: delete-if
    via: 0
  - at_ms: 29586
    item: 7
    what: put-if
    via: 0
  - at_ms: 29609
    item: 11
    what: query
    via: 0
  - at_ms: 29637
    item: 13
    what: put
    via: 1
  - at_ms: 29673
    item: 13
    what: query
    via: 1
  - at_ms: 29712
    item: 12
    what: add
    via: 1
  - at_ms: 29813
    item: 8
    what: add
    via: 1
  - at_ms: 29839
    item: 6
    what: add
    via: 0
  - at_ms: 29870
    item: 12
    what: delete
    via: 0
  - at_ms: 29902
    item: 15
    what: put-if
    via: 1
  - at_ms: 29924
    item: 5
    what: delete-if
    via: 1
  - at_ms: 29959
    item: 2
    what: eventual-query
    via: 0
  - at_ms: 29991
    item: 9
    what: put-if
    via: 1
