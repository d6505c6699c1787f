scenario: overload-failover
seed: 630156742766350
cluster:
  nodes: 4
  spares: 0
  zones: 1
  replication: 4
  partitions: 8
  durability: fsync
  hints_bytes_max: 16777216
  siblings_max: 60
  collect_every_ms: 3000
  looks_every_ms: 0
network:
  latency_us: 51
  jitter_us: 606
  zone_us: 0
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
- at_ms: 4183
  for_ms: 9000
  what: !pause
    node: 2
- at_ms: 5007
  for_ms: 6282
  what: !overload
    percent: 300
    doors:
    - 0
    - 1
    - 2
    - 3
- at_ms: 19942
  for_ms: 9000
  what: !cut
    from:
    - 1
    to:
    - 0
    - 2
    - 3
    both: true
    flap_ms: 0
table:
  items: 48
  requests:
  - at_ms: 3000
    item: 15
    what: get
    via: 2
  - at_ms: 3032
    item: 5
    what: add
    via: 2
  - at_ms: 3064
    item: 22
    what: put-if
    via: 2
  - at_ms: 3085
    item: 32
    what: eventual-query
    via: 2
  - at_ms: 3098
    item: 14
    what: get
    via: 1
  - at_ms: 3118
    item: 13
    what: get
    via: 1
  - at_ms: 3127
    item: 10
    what: eventual-get
    via: 3
  - at_ms: 3140
    item: 9
    what: get
    via: 1
  - at_ms: 3167
    item: 13
    what: eventual-get
    via: 1
  - at_ms: 3200
    item: 41
    what: eventual-get
    via: 1
  - at_ms: 3210
    item: 38
    what: eventual-get
    via: 0
  - at_ms: 3246
    item: 45
    what: get
    via: 1
  - at_ms: 3259
    item: 1
    what: get
    via: 1
  - at_ms: 3280
    item: 10
    what: eventual-query
    via: 3
  - at_ms: 3315
    item: 41
    what: get
    via: 2
  - at_ms: 3339
    item: 24
    what: add
    via: 0
  - at_ms: 3351
    item: 8
    what: delete
    via: 0
  - at_ms: 3388
    item: 18
    what: query
    via: 0
  - at_ms: 3407
    item: 12
    what: get
    via: 1
  - at_ms: 3407
    item: 22
    what: put-if
    via: 3
  - at_ms: 3444
    item: 20
    what: eventual-get
    via: 2
  - at_ms: 3450
    item: 0
    what: put-if
    via: 3
  - at_ms: 3469
    item: 34
    what: get
    via: 1
  - at_ms: 3476
    item: 3
    what: eventual-query
    via: 0
  - at_ms: 3479
    item: 10
    what: eventual-query
    via: 1
  - at_ms: 3499
    item: 13
    what: eventual-get
    via: 1
  - at_ms: 3532
    item: 29
    what: eventual-get
    via: 3
  - at_ms: 3555
    item: 47
    what: eventual-get
    via: 2
  - at_ms: 3573
    item: 15
    what: get
    via: 3
  - at_ms: 3577
    item: 7
    what: get
    via: 2
  - at_ms: 3587
    item: 10
    what: get
    via: 3
  - at_ms: 3591
    item: 13
    what: eventual-get
    via: 2
  - at_ms: 3595
    item: 9
    what: put-if
    via: 0
  - at_ms: 3601
    item: 41
    what: get
    via: 1
  - at_ms: 3617
    item: 42
    what: eventual-get
    via: 2
  - at_ms: 3632
    item: 21
    what: query
    via: 2
  - at_ms: 3652
    item: 18
    what: put-if
    via: 2
  - at_ms: 3675
    item: 46
    what: eventual-query
    via: 2
  - at_ms: 3677
    item: 0
    what: get
    via: 3
  - at_ms: 3694
    item: 4
    what: eventual-get
    via: 0
  - at_ms: 3730
    item: 2
    what: eventual-get
    via: 3
  - at_ms: 3757
    item: 10
    what: get
    via: 0
  - at_ms: 3787
    item: 24
    what: eventual-get
    via: 3
  - at_ms: 3807
    item: 26
    what: query
    via: 2
  - at_ms: 3826
    item: 7
    what: eventual-get
    via: 0
  - at_ms: 3859
    item: 11
    what: get
    via: 3
  - at_ms: 3893
    item: 26
    what: get
    via: 0
  - at_ms: 3925
    item: 28
    what: add
    via: 1
  - at_ms: 3926
    item: 35
    what: put-if
    via: 0
  - at_ms: 3945
    item: 32
    what: get
    via: 0
  - at_ms: 3982
    item: 3
    what: put
    via: 3
  - at_ms: 3987
    item: 40
    what: eventual-get
    via: 3
  - at_ms: 3993
    item: 13
    what: eventual-query
    via: 1
  - at_ms: 4028
    item: 13
    what: get
    via: 3
  - at_ms: 4053
    item: 0
    what: query
    via: 1
  - at_ms: 4054
    item: 4
    what: get
    via: 3
  - at_ms: 4078
    item: 0
    what: get
    via: 1
  - at_ms: 4106
    item: 31
    what: eventual-get
    via: 3
  - at_ms: 4122
    item: 26
    what: eventual-query
    via: 2
  - at_ms: 4149
    item: 15
    what: eventual-query
    via: 2
  - at_ms: 4170
    item: 39
    what: get
    via: 0
  - at_ms: 4202
    item: 24
    what: eventual-get
    via: 3
  - at_ms: 4222
    item: 41
    what: query
    via: 3
  - at_ms: 4255
    item: 6
    what: get
    via: 1
  - at_ms: 4261
    item: 24
    what: get
    via: 1
  - at_ms: 4285
    item: 18
    what: get
    via: 2
  - at_ms: 4291
    item: 12
    what: eventual-query
    via: 2
  - at_ms: 4301
    item: 25
    what: add
    via: 3
  - at_ms: 4312
    item: 42
    what: add
    via: 0
  - at_ms: 4336
    item: 11
    what: get
    via: 3
  - at_ms: 4357
    item: 16
    what: get
    via: 1
  - at_ms: 4382
    item: 38
    what: get
    via: 1
  - at_ms: 4413
    item: 7
    what: eventual-get
    via: 0
  - at_ms: 4449
    item: 23
    what: eventual-get
    via: 1
  - at_ms: 4480
    item: 0
    what: get
    via: 2
  - at_ms: 4503
    item: 42
    what: eventual-get
    via: 3
  - at_ms: 4540
    item: 45
    what: eventual-get
    via: 2
  - at_ms: 4565
    item: 12
    what: query
    via: 1
  - at_ms: 4582
    item: 29
    what: add
    via: 2
  - at_ms: 4607
    item: 43
    what: get
    via: 1
  - at_ms: 4641
    item: 7
    what: eventual-get
    via: 2
  - at_ms: 4679
    item: 34
    what: get
    via: 2
  - at_ms: 4688
    item: 15
    what: eventual-get
    via: 3
  - at_ms: 4710
    item: 14
    what: get
    via: 3
  - at_ms: 4724
    item: 33
    what: eventual-get
    via: 3
  - at_ms: 4757
    item: 27
    what: eventual-query
    via: 3
  - at_ms: 4773
    item: 0
    what: eventual-get
    via: 1
  - at_ms: 4787
    item: 28
    what: eventual-get
    via: 1
  - at_ms: 4788
    item: 11
    what: get
    via: 2
  - at_ms: 4790
    item: 0
    what: eventual-query
    via: 0
  - at_ms: 4792
    item: 14
    what: put-if
    via: 1
  - at_ms: 4793
    item: 14
    what: add
    via: 2
  - at_ms: 4832
    item: 22
    what: eventual-get
    via: 1
  - at_ms: 4839
    item: 7
    what: eventual-query
    via: 1
  - at_ms: 4856
    item: 12
    what: query
    via: 0
  - at_ms: 4884
    item: 20
    what: get
    via: 2
  - at_ms: 4918
    item: 14
    what: get
    via: 2
  - at_ms: 4928
    item: 10
    what: get
    via: 3
  - at_ms: 4947
    item: 22
    what: get
    via: 2
  - at_ms: 4957
    item: 14
    what: eventual-get
    via: 2
  - at_ms: 4988
    item: 35
    what: eventual-query
    via: 3
  - at_ms: 5008
    item: 44
    what: eventual-query
    via: 1
  - at_ms: 5015
    item: 37
    what: get
    via: 2
  - at_ms: 5037
    item: 30
    what: get
    via: 1
  - at_ms: 5068
    item: 4
    what: query
    via: 2
  - at_ms: 5094
    item: 43
    what: get
    via: 2
  - at_ms: 5104
    item: 27
    what: get
    via: 3
  - at_ms: 5119
    item: 1
    what: query
    via: 3
  - at_ms: 5135
    item: 4
    what: query
    via: 3
  - at_ms: 5152
    item: 9
    what: add
    via: 0
  - at_ms: 5178
    item: 47
    what: get
    via: 1
  - at_ms: 5196
    item: 20
    what: get
    via: 0
  - at_ms: 5203
    item: 40
    what: get
    via: 2
  - at_ms: 5230
    item: 11
    what: get
    via: 2
  - at_ms: 5245
    item: 47
    what: eventual-query
    via: 1
  - at_ms: 5246
    item: 5
    what: query
    via: 3
  - at_ms: 5267
    item: 29
    what: eventual-query
    via: 1
  - at_ms: 5305
    item: 14
    what: get
    via: 0
  - at_ms: 5334
    item: 3
    what: get
    via: 3
  - at_ms: 5357
    item: 45
    what: query
    via: 3
  - at_ms: 5381
    item: 26
    what: get
    via: 1
  - at_ms: 5404
    item: 12
    what: get
    via: 3
  - at_ms: 5427
    item: 22
    what: get
    via: 2
  - at_ms: 5437
    item: 35
    what: eventual-query
    via: 0
  - at_ms: 5456
    item: 31
    what: get
    via: 0
  - at_ms: 5471
    item: 15
    what: eventual-query
    via: 1
  - at_ms: 5498
    item: 8
    what: eventual-query
    via: 3
  - at_ms: 5504
    item: 21
    what: get
    via: 2
  - at_ms: 5529
    item: 41
    what: get
    via: 2
  - at_ms: 5560
    item: 45
    what: eventual-get
    via: 3
  - at_ms: 5581
    item: 19
    what: get
    via: 0
  - at_ms: 5605
    item: 22
    what: query
    via: 3
  - at_ms: 5639
    item: 29
    what: eventual-get
    via: 1
  - at_ms: 5640
    item: 17
    what: delete-if
    via: 3
  - at_ms: 5644
    item: 17
    what: get
    via: 2
  - at_ms: 5655
    item: 28
    what: get
    via: 2
  - at_ms: 5687
    item: 22
    what: get
    via: 0
  - at_ms: 5710
    item: 44
    what: eventual-query
    via: 0
  - at_ms: 5732
    item: 24
    what: eventual-query
    via: 3
  - at_ms: 5755
    item: 14
    what: eventual-query
    via: 0
  - at_ms: 5774
    item: 20
    what: get
    via: 2
  - at_ms: 5802
    item: 0
    what: eventual-get
    via: 1
  - at_ms: 5821
    item: 6
    what: eventual-get
    via: 0
  - at_ms: 5839
    item: 39
    what: put
    via: 0
  - at_ms: 5874
    item: 39
    what: eventual-get
    via: 2
  - at_ms: 5886
    item: 9
    what: query
    via: 2
  - at_ms: 5917
    item: 42
    what: put-if
    via: 1
  - at_ms: 5955
    item: 44
    what: get
    via: 1
  - at_ms: 5970
    item: 29
    what: get
    via: 3
  - at_ms: 6005
    item: 26
    what: get
    via: 2
  - at_ms: 6012
    item: 27
    what: get
    via: 0
  - at_ms: 6030
    item: 3
    what: get
    via: 1
  - at_ms: 6068
    item: 40
    what: delete
    via: 2
  - at_ms: 6100
    item: 41
    what: query
    via: 3
  - at_ms: 6103
    item: 8
    what: get
    via: 3
  - at_ms: 6116
    item: 12
    what: get
    via: 1
  - at_ms: 6124
    item: 1
    what: delete-if
    via: 0
  - at_ms: 6142
    item: 33
    what: eventual-query
    via: 1
  - at_ms: 6145
    item: 11
    what: eventual-get
    via: 1
  - at_ms: 6146
    item: 18
    what: get
    via: 0
  - at_ms: 6158
    item: 1
    what: eventual-query
    via: 0
  - at_ms: 6183
    item: 17
    what: eventual-get
    via: 2
  - at_ms: 6216
    item: 0
    what: eventual-get
    via: 1
  - at_ms: 6224
    item: 44
    what: get
    via: 3
  - at_ms: 6248
    item: 21
    what: get
    via: 0
  - at_ms: 6266
    item: 38
    what: eventual-get
    via: 0
  - at_ms: 6275
    item: 21
    what: eventual-query
    via: 1
  - at_ms: 6288
    item: 0
    what: query
    via: 3
  - at_ms: 6304
    item: 22
    what: query
    via: 0
  - at_ms: 6333
    item: 16
    what: query
    via: 3
  - at_ms: 6369
    item: 36
    what: get
    via: 3
  - at_ms: 6404
    item: 42
    what: query
    via: 1
  - at_ms: 6438
    item: 23
    what: eventual-get
    via: 3
  - at_ms: 6453
    item: 5
    what: add
    via: 2
  - at_ms: 6483
    item: 31
    what: add
    via: 2
  - at_ms: 6517
    item: 12
    what: query
    via: 1
  - at_ms: 6528
    item: 46
    what: get
    via: 0
  - at_ms: 6540
    item: 14
    what: get
    via: 0
  - at_ms: 6542
    item: 43
    what: eventual-get
    via: 3
  - at_ms: 6544
    item: 34
    what: get
    via: 3
  - at_ms: 6560
    item: 38
    what: eventual-query
    via: 0
  - at_ms: 6563
    item: 15
    what: get
    via: 0
  - at_ms: 6574
    item: 45
    what: eventual-query
    via: 1
  - at_ms: 6580
    item: 28
    what: eventual-get
    via: 0
  - at_ms: 6609
    item: 28
    what: eventual-get
    via: 1
  - at_ms: 6633
    item: 37
    what: eventual-get
    via: 0
  - at_ms: 6670
    item: 0
    what: eventual-query
    via: 1
  - at_ms: 6706
    item: 1
    what: get
    via: 0
  - at_ms: 6717
    item: 43
    what: get
    via: 1
  - at_ms: 6751
    item: 19
    what: eventual-query
    via: 1
  - at_ms: 6762
    item: 35
    what: eventual-query
    via: 1
  - at_ms: 6779
    item: 43
    what: eventual-query
    via: 2
  - at_ms: 6789
    item: 8
    what: eventual-get
    via: 1
  - at_ms: 6825
    item: 25
    what: eventual-get
    via: 0
  - at_ms: 6830
    item: 46
    what: eventual-get
    via: 1
  - at_ms: 6864
    item: 22
    what: eventual-get
    via: 2
  - at_ms: 6873
    item: 24
    what: eventual-get
    via: 2
  - at_ms: 6881
    item: 46
    what: eventual-get
    via: 0
  - at_ms: 6906
    item: 34
    what: query
    via: 2
  - at_ms: 6934
    item: 46
    what: get
    via: 3
  - at_ms: 6941
    item: 8
    what: get
    via: 1
  - at_ms: 6965
    item: 46
    what: query
    via: 1
  - at_ms: 6984
    item: 4
    what: get
    via: 2
  - at_ms: 6988
    item: 31
    what: eventual-query
    via: 3
  - at_ms: 6992
    item: 7
    what: eventual-query
    via: 1
  - at_ms: 7018
    item: 45
    what: put-if
    via: 0
  - at_ms: 7029
    item: 45
    what: get
    via: 1
  - at_ms: 7051
    item: 36
    what: eventual-get
    via: 1
  - at_ms: 7058
    item: 28
    what: eventual-get
    via: 1
  - at_ms: 7069
    item: 38
    what: get
    via: 3
  - at_ms: 7097
    item: 8
    what: query
    via: 3
  - at_ms: 7110
    item: 47
    what: get
    via: 1
  - at_ms: 7120
    item: 30
    what: query
    via: 2
  - at_ms: 7127
    item: 18
    what: eventual-get
    via: 1
  - at_ms: 7161
    item: 34
    what: eventual-query
    via: 0
  - at_ms: 7167
    item: 22
    what: get
    via: 2
  - at_ms: 7171
    item: 3
    what: eventual-query
    via: 3
  - at_ms: 7185
    item: 10
    what: query
    via: 0
    must_succeed: true
  - at_ms: 7222
    item: 45
    what: put-if
    via: 2
  - at_ms: 7260
    item: 25
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 7288
    item: 5
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 7327
    item: 26
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 7348
    item: 3
    what: delete-if
    via: 2
  - at_ms: 7357
    item: 27
    what: add
    via: 0
    must_succeed: true
  - at_ms: 7364
    item: 45
    what: query
    via: 2
  - at_ms: 7389
    item: 3
    what: get
    via: 2
  - at_ms: 7397
    item: 9
    what: eventual-get
    via: 1
    must_succeed: true
  - at_ms: 7432
    item: 34
    what: add
    via: 3
    must_succeed: true
  - at_ms: 7445
    item: 2
    what: get
    via: 1
    must_succeed: true
  - at_ms: 7458
    item: 31
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 7477
    item: 19
    what: get
    via: 2
  - at_ms: 7516
    item: 46
    what: get
    via: 2
  - at_ms: 7544
    item: 43
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 7550
    item: 14
    what: get
    via: 1
    must_succeed: true
  - at_ms: 7574
    item: 29
    what: eventual-query
    via: 3
    must_succeed: true
  - at_ms: 7605
    item: 39
    what: get
    via: 2
  - at_ms: 7637
    item: 13
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 7659
    item: 18
    what: eventual-query
    via: 3
    must_succeed: true
  - at_ms: 7672
    item: 31
    what: get
    via: 0
    must_succeed: true
  - at_ms: 7703
    item: 39
    what: get
    via: 1
    must_succeed: true
  - at_ms: 7705
    item: 40
    what: delete-if
    via: 3
    must_succeed: true
  - at_ms: 7726
    item: 27
    what: get
    via: 1
    must_succeed: true
  - at_ms: 7752
    item: 21
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 7755
    item: 27
    what: get
    via: 2
  - at_ms: 7768
    item: 2
    what: get
    via: 2
  - at_ms: 7781
    item: 9
    what: get
    via: 1
    must_succeed: true
  - at_ms: 7786
    item: 15
    what: eventual-get
    via: 2
  - at_ms: 7818
    item: 18
    what: get
    via: 0
    must_succeed: true
  - at_ms: 7850
    item: 9
    what: eventual-get
    via: 2
  - at_ms: 7883
    item: 46
    what: delete-if
    via: 2
  - at_ms: 7915
    item: 40
    what: get
    via: 1
    must_succeed: true
  - at_ms: 7923
    item: 9
    what: add
    via: 2
  - at_ms: 7957
    item: 23
    what: eventual-get
    via: 2
  - at_ms: 7976
    item: 11
    what: query
    via: 2
  - at_ms: 8010
    item: 3
    what: delete-if
    via: 3
    must_succeed: true
  - at_ms: 8021
    item: 12
    what: get
    via: 0
    must_succeed: true
  - at_ms: 8052
    item: 8
    what: get
    via: 1
    must_succeed: true
  - at_ms: 8068
    item: 40
    what: get
    via: 0
    must_succeed: true
  - at_ms: 8105
    item: 47
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 8117
    item: 35
    what: query
    via: 3
    must_succeed: true
  - at_ms: 8143
    item: 3
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 8167
    item: 38
    what: query
    via: 3
    must_succeed: true
  - at_ms: 8188
    item: 21
    what: get
    via: 0
    must_succeed: true
  - at_ms: 8190
    item: 18
    what: eventual-query
    via: 2
  - at_ms: 8219
    item: 0
    what: get
    via: 1
    must_succeed: true
  - at_ms: 8220
    item: 1
    what: eventual-query
    via: 0
    must_succeed: true
  - at_ms: 8244
    item: 39
    what: query
    via: 0
    must_succeed: true
  - at_ms: 8279
    item: 2
    what: add
    via: 3
    must_succeed: true
  - at_ms: 8286
    item: 42
    what: eventual-query
    via: 1
    must_succeed: true
  - at_ms: 8320
    item: 42
    what: get
    via: 2
  - at_ms: 8330
    item: 43
    what: get
    via: 1
    must_succeed: true
  - at_ms: 8350
    item: 40
    what: query
    via: 2
  - at_ms: 8363
    item: 24
    what: put-if
    via: 0
    must_succeed: true
  - at_ms: 8399
    item: 38
    what: get
    via: 0
    must_succeed: true
  - at_ms: 8429
    item: 35
    what: query
    via: 1
    must_succeed: true
  - at_ms: 8455
    item: 8
    what: add
    via: 0
    must_succeed: true
  - at_ms: 8473
    item: 5
    what: get
    via: 0
    must_succeed: true
  - at_ms: 8507
    item: 18
    what: add
    via: 1
    must_succeed: true
  - at_ms: 8546
    item: 0
    what: eventual-get
    via: 1
    must_succeed: true
  - at_ms: 8548
    item: 45
    what: get
    via: 2
  - at_ms: 8580
    item: 47
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 8599
    item: 12
    what: query
    via: 0
    must_succeed: true
  - at_ms: 8631
    item: 6
    what: eventual-query
    via: 3
    must_succeed: true
  - at_ms: 8653
    item: 43
    what: query
    via: 3
    must_succeed: true
  - at_ms: 8688
    item: 33
    what: get
    via: 1
    must_succeed: true
  - at_ms: 8696
    item: 4
    what: query
    via: 3
    must_succeed: true
  - at_ms: 8707
    item: 5
    what: get
    via: 0
    must_succeed: true
  - at_ms: 8730
    item: 38
    what: get
    via: 1
    must_succeed: true
  - at_ms: 8767
    item: 7
    what: get
    via: 1
    must_succeed: true
  - at_ms: 8789
    item: 40
    what: get
    via: 2
  - at_ms: 8790
    item: 7
    what: eventual-get
    via: 1
    must_succeed: true
  - at_ms: 8828
    item: 3
    what: eventual-get
    via: 1
    must_succeed: true
  - at_ms: 8854
    item: 40
    what: get
    via: 0
    must_succeed: true
  - at_ms: 8876
    item: 25
    what: query
    via: 0
    must_succeed: true
  - at_ms: 8882
    item: 35
    what: get
    via: 3
    must_succeed: true
  - at_ms: 8885
    item: 43
    what: get
    via: 3
    must_succeed: true
  - at_ms: 8893
    item: 30
    what: add
    via: 3
    must_succeed: true
  - at_ms: 8926
    item: 34
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 8954
    item: 26
    what: delete-if
    via: 0
    must_succeed: true
  - at_ms: 8968
    item: 11
    what: eventual-get
    via: 2
  - at_ms: 9005
    item: 36
    what: eventual-get
    via: 2
  - at_ms: 9036
    item: 44
    what: get
    via: 0
    must_succeed: true
  - at_ms: 9068
    item: 27
    what: get
    via: 3
    must_succeed: true
  - at_ms: 9097
    item: 21
    what: eventual-query
    via: 2
  - at_ms: 9104
    item: 13
    what: eventual-query
    via: 2
  - at_ms: 9111
    item: 46
    what: eventual-query
    via: 0
    must_succeed: true
  - at_ms: 9115
    item: 11
    what: eventual-get
    via: 1
    must_succeed: true
  - at_ms: 9126
    item: 19
    what: eventual-get
    via: 1
    must_succeed: true
  - at_ms: 9137
    item: 45
    what: query
    via: 1
    must_succeed: true
  - at_ms: 9142
    item: 3
    what: get
    via: 1
    must_succeed: true
  - at_ms: 9180
    item: 0
    what: eventual-query
    via: 3
    must_succeed: true
  - at_ms: 9203
    item: 4
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 9225
    item: 36
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 9239
    item: 34
    what: eventual-get
    via: 1
    must_succeed: true
  - at_ms: 9253
    item: 42
    what: put-if
    via: 2
  - at_ms: 9266
    item: 32
    what: get
    via: 3
    must_succeed: true
  - at_ms: 9279
    item: 27
    what: get
    via: 1
    must_succeed: true
  - at_ms: 9294
    item: 12
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 9302
    item: 6
    what: query
    via: 0
    must_succeed: true
  - at_ms: 9328
    item: 17
    what: eventual-get
    via: 2
  - at_ms: 9362
    item: 47
    what: get
    via: 1
    must_succeed: true
  - at_ms: 9369
    item: 21
    what: put
    via: 3
    must_succeed: true
  - at_ms: 9399
    item: 22
    what: get
    via: 3
    must_succeed: true
  - at_ms: 9427
    item: 14
    what: get
    via: 0
    must_succeed: true
  - at_ms: 9445
    item: 14
    what: get
    via: 0
    must_succeed: true
  - at_ms: 9484
    item: 3
    what: add
    via: 1
    must_succeed: true
  - at_ms: 9511
    item: 12
    what: query
    via: 0
    must_succeed: true
  - at_ms: 9517
    item: 34
    what: eventual-query
    via: 3
    must_succeed: true
  - at_ms: 9527
    item: 38
    what: eventual-query
    via: 3
    must_succeed: true
  - at_ms: 9543
    item: 3
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 9555
    item: 47
    what: get
    via: 0
    must_succeed: true
  - at_ms: 9558
    item: 29
    what: eventual-query
    via: 2
  - at_ms: 9559
    item: 37
    what: put-if
    via: 2
  - at_ms: 9570
    item: 9
    what: get
    via: 1
    must_succeed: true
  - at_ms: 9601
    item: 24
    what: eventual-query
    via: 3
    must_succeed: true
  - at_ms: 9631
    item: 22
    what: eventual-query
    via: 3
    must_succeed: true
  - at_ms: 9636
    item: 1
    what: eventual-query
    via: 0
    must_succeed: true
  - at_ms: 9637
    item: 14
    what: get
    via: 3
    must_succeed: true
  - at_ms: 9645
    item: 33
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 9652
    item: 5
    what: delete
    via: 1
    must_succeed: true
  - at_ms: 9680
    item: 9
    what: get
    via: 1
    must_succeed: true
  - at_ms: 9716
    item: 14
    what: eventual-query
    via: 0
    must_succeed: true
  - at_ms: 9727
    item: 37
    what: query
    via: 0
    must_succeed: true
  - at_ms: 9741
    item: 44
    what: get
    via: 0
    must_succeed: true
  - at_ms: 9742
    item: 15
    what: query
    via: 1
    must_succeed: true
  - at_ms: 9742
    item: 18
    what: eventual-get
    via: 2
  - at_ms: 9772
    item: 32
    what: get
    via: 3
    must_succeed: true
  - at_ms: 9789
    item: 47
    what: get
    via: 0
    must_succeed: true
  - at_ms: 9793
    item: 15
    what: get
    via: 0
    must_succeed: true
  - at_ms: 9828
    item: 16
    what: get
    via: 2
  - at_ms: 9860
    item: 24
    what: get
    via: 1
    must_succeed: true
  - at_ms: 9887
    item: 8
    what: add
    via: 3
    must_succeed: true
  - at_ms: 9899
    item: 43
    what: eventual-get
    via: 2
  - at_ms: 9933
    item: 8
    what: get
    via: 2
  - at_ms: 9935
    item: 3
    what: get
    via: 0
    must_succeed: true
  - at_ms: 9951
    item: 14
    what: get
    via: 2
  - at_ms: 9965
    item: 25
    what: get
    via: 1
    must_succeed: true
  - at_ms: 9998
    item: 26
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 10022
    item: 35
    what: add
    via: 2
  - at_ms: 10049
    item: 43
    what: eventual-get
    via: 2
  - at_ms: 10078
    item: 30
    what: eventual-get
    via: 1
    must_succeed: true
  - at_ms: 10105
    item: 17
    what: get
    via: 0
    must_succeed: true
  - at_ms: 10108
    item: 46
    what: get
    via: 0
    must_succeed: true
  - at_ms: 10125
    item: 31
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 10161
    item: 17
    what: get
    via: 1
    must_succeed: true
  - at_ms: 10172
    item: 46
    what: query
    via: 2
  - at_ms: 10179
    item: 44
    what: get
    via: 1
    must_succeed: true
  - at_ms: 10209
    item: 31
    what: query
    via: 2
  - at_ms: 10236
    item: 39
    what: get
    via: 1
    must_succeed: true
  - at_ms: 10274
    item: 7
    what: eventual-query
    via: 0
    must_succeed: true
  - at_ms: 10295
    item: 46
    what: eventual-query
    via: 2
  - at_ms: 10328
    item: 42
    what: query
    via: 1
    must_succeed: true
  - at_ms: 10364
    item: 13
    what: get
    via: 0
    must_succeed: true
  - at_ms: 10393
    item: 23
    what: get
    via: 0
    must_succeed: true
  - at_ms: 10408
    item: 23
    what: eventual-get
    via: 1
    must_succeed: true
  - at_ms: 10443
    item: 35
    what: query
    via: 2
  - at_ms: 10455
    item: 34
    what: eventual-query
    via: 3
    must_succeed: true
  - at_ms: 10467
    item: 2
    what: put-if
    via: 1
    must_succeed: true
  - at_ms: 10469
    item: 28
    what: eventual-query
    via: 2
  - at_ms: 10477
    item: 1
    what: eventual-query
    via: 2
  - at_ms: 10505
    item: 40
    what: query
    via: 0
    must_succeed: true
  - at_ms: 10515
    item: 8
    what: put-if
    via: 1
    must_succeed: true
  - at_ms: 10538
    item: 34
    what: add
    via: 0
    must_succeed: true
  - at_ms: 10568
    item: 5
    what: eventual-query
    via: 2
  - at_ms: 10590
    item: 17
    what: get
    via: 1
    must_succeed: true
  - at_ms: 10629
    item: 42
    what: get
    via: 0
    must_succeed: true
  - at_ms: 10635
    item: 42
    what: add
    via: 2
  - at_ms: 10646
    item: 31
    what: put-if
    via: 1
    must_succeed: true
  - at_ms: 10655
    item: 33
    what: eventual-get
    via: 2
  - at_ms: 10675
    item: 35
    what: query
    via: 2
  - at_ms: 10699
    item: 32
    what: eventual-get
    via: 2
  - at_ms: 10730
    item: 26
    what: get
    via: 1
    must_succeed: true
  - at_ms: 10740
    item: 36
    what: delete
    via: 1
    must_succeed: true
  - at_ms: 10757
    item: 34
    what: eventual-get
    via: 1
    must_succeed: true
  - at_ms: 10765
    item: 12
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 10784
    item: 42
    what: delete
    via: 1
    must_succeed: true
  - at_ms: 10795
    item: 7
    what: query
    via: 0
    must_succeed: true
  - at_ms: 10801
    item: 38
    what: eventual-query
    via: 2
  - at_ms: 10833
    item: 38
    what: get
    via: 1
    must_succeed: true
  - at_ms: 10854
    item: 41
    what: get
    via: 1
    must_succeed: true
  - at_ms: 10885
    item: 43
    what: get
    via: 1
    must_succeed: true
  - at_ms: 10890
    item: 0
    what: eventual-get
    via: 2
  - at_ms: 10912
    item: 0
    what: put-if
    via: 2
  - at_ms: 10927
    item: 41
    what: query
    via: 2
  - at_ms: 10954
    item: 28
    what: get
    via: 0
    must_succeed: true
  - at_ms: 10986
    item: 22
    what: query
    via: 0
    must_succeed: true
  - at_ms: 11010
    item: 22
    what: get
    via: 0
    must_succeed: true
  - at_ms: 11019
    item: 19
    what: add
    via: 2
  - at_ms: 11025
    item: 41
    what: get
    via: 2
  - at_ms: 11026
    item: 29
    what: get
    via: 2
  - at_ms: 11039
    item: 35
    what: get
    via: 1
    must_succeed: true
  - at_ms: 11049
    item: 2
    what: add
    via: 2
  - at_ms: 11060
    item: 22
    what: eventual-get
    via: 2
  - at_ms: 11071
    item: 5
    what: eventual-get
    via: 1
    must_succeed: true
  - at_ms: 11072
    item: 46
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 11102
    item: 6
    what: put-if
    via: 1
    must_succeed: true
  - at_ms: 11113
    item: 18
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 11113
    item: 8
    what: add
    via: 2
  - at_ms: 11145
    item: 24
    what: get
    via: 2
  - at_ms: 11183
    item: 14
    what: get
    via: 2
  - at_ms: 11190
    item: 4
    what: eventual-get
    via: 1
    must_succeed: true
  - at_ms: 11212
    item: 47
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 11213
    item: 22
    what: get
    via: 3
    must_succeed: true
  - at_ms: 11234
    item: 26
    what: eventual-query
    via: 2
  - at_ms: 11258
    item: 39
    what: get
    via: 0
    must_succeed: true
  - at_ms: 11294
    item: 6
    what: get
    via: 0
    must_succeed: true
  - at_ms: 11312
    item: 47
    what: get
    via: 2
  - at_ms: 11348
    item: 20
    what: query
    via: 3
    must_succeed: true
  - at_ms: 11361
    item: 45
    what: delete
    via: 0
    must_succeed: true
  - at_ms: 11381
    item: 17
    what: eventual-get
    via: 1
    must_succeed: true
  - at_ms: 11402
    item: 23
    what: eventual-query
    via: 0
    must_succeed: true
  - at_ms: 11437
    item: 4
    what: query
    via: 1
    must_succeed: true
  - at_ms: 11474
    item: 0
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 11486
    item: 29
    what: get
    via: 2
  - at_ms: 11523
    item: 20
    what: get
    via: 1
    must_succeed: true
  - at_ms: 11534
    item: 31
    what: get
    via: 1
    must_succeed: true
  - at_ms: 11535
    item: 32
    what: eventual-get
    via: 1
    must_succeed: true
  - at_ms: 11557
    item: 30
    what: eventual-query
    via: 1
    must_succeed: true
  - at_ms: 11579
    item: 14
    what: get
    via: 2
  - at_ms: 11618
    item: 27
    what: get
    via: 3
    must_succeed: true
  - at_ms: 11631
    item: 0
    what: get
    via: 1
    must_succeed: true
  - at_ms: 11666
    item: 22
    what: eventual-query
    via: 0
    must_succeed: true
  - at_ms: 11695
    item: 21
    what: query
    via: 0
    must_succeed: true
  - at_ms: 11708
    item: 2
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 11745
    item: 37
    what: get
    via: 3
    must_succeed: true
  - at_ms: 11754
    item: 31
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 11766
    item: 10
    what: get
    via: 3
    must_succeed: true
  - at_ms: 11789
    item: 17
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 11814
    item: 8
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 11845
    item: 16
    what: get
    via: 0
    must_succeed: true
  - at_ms: 11867
    item: 6
    what: eventual-query
    via: 3
    must_succeed: true
  - at_ms: 11875
    item: 16
    what: query
    via: 3
    must_succeed: true
  - at_ms: 11902
    item: 5
    what: get
    via: 0
    must_succeed: true
  - at_ms: 11929
    item: 35
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 11946
    item: 14
    what: get
    via: 0
    must_succeed: true
  - at_ms: 11974
    item: 41
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 12000
    item: 25
    what: query
    via: 3
    must_succeed: true
  - at_ms: 12031
    item: 23
    what: eventual-query
    via: 2
  - at_ms: 12047
    item: 43
    what: put-if
    via: 2
  - at_ms: 12054
    item: 23
    what: eventual-get
    via: 2
  - at_ms: 12063
    item: 26
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 12088
    item: 29
    what: get
    via: 2
  - at_ms: 12106
    item: 10
    what: get
    via: 3
    must_succeed: true
  - at_ms: 12143
    item: 43
    what: eventual-query
    via: 3
    must_succeed: true
  - at_ms: 12182
    item: 36
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 12191
    item: 33
    what: eventual-get
    via: 0
  - at_ms: 12227
    item: 46
    what: query
    via: 2
  - at_ms: 12246
    item: 23
    what: put-if
    via: 3
  - at_ms: 12257
    item: 3
    what: eventual-get
    via: 0
  - at_ms: 12259
    item: 13
    what: get
    via: 0
  - at_ms: 12286
    item: 15
    what: eventual-get
    via: 3
  - at_ms: 12303
    item: 9
    what: query
    via: 0
  - at_ms: 12341
    item: 44
    what: get
    via: 3
  - at_ms: 12367
    item: 31
    what: eventual-get
    via: 3
  - at_ms: 12386
    item: 18
    what: query
    via: 3
  - at_ms: 12405
    item: 39
    what: get
    via: 0
  - at_ms: 12419
    item: 17
    what: eventual-query
    via: 0
  - at_ms: 12427
    item: 38
    what: eventual-get
    via: 3
  - at_ms: 12432
    item: 37
    what: delete-if
    via: 3
  - at_ms: 12453
    item: 35
    what: eventual-get
    via: 0
  - at_ms: 12468
    item: 3
    what: get
    via: 3
  - at_ms: 12500
    item: 24
    what: get
    via: 2
  - at_ms: 12511
    item: 24
    what: eventual-query
    via: 0
  - at_ms: 12540
    item: 25
    what: query
    via: 2
  - at_ms: 12562
    item: 10
    what: get
    via: 1
  - at_ms: 12585
    item: 8
    what: get
    via: 0
  - at_ms: 12592
    item: 11
    what: eventual-query
    via: 0
  - at_ms: 12631
    item: 40
    what: get
    via: 2
  - at_ms: 12648
    item: 43
    what: eventual-get
    via: 0
  - at_ms: 12686
    item: 47
    what: get
    via: 0
  - at_ms: 12719
    item: 2
    what: query
    via: 2
  - at_ms: 12722
    item: 4
    what: delete-if
    via: 2
  - at_ms: 12753
    item: 9
    what: query
    via: 1
  - at_ms: 12781
    item: 37
    what: eventual-get
    via: 2
  - at_ms: 12807
    item: 14
    what: eventual-query
    via: 2
  - at_ms: 12825
    item: 1
    what: get
    via: 3
  - at_ms: 12841
    item: 5
    what: eventual-query
    via: 1
  - at_ms: 12860
    item: 36
    what: get
    via: 1
  - at_ms: 12891
    item: 15
    what: get
    via: 3
  - at_ms: 12906
    item: 32
    what: eventual-get
    via: 0
  - at_ms: 12938
    item: 12
    what: get
    via: 0
  - at_ms: 12943
    item: 19
    what: eventual-get
    via: 2
  - at_ms: 12956
    item: 35
    what: get
    via: 3
  - at_ms: 12956
    item: 23
    what: put-if
    via: 2
  - at_ms: 12956
    item: 44
    what: get
    via: 0
  - at_ms: 12974
    item: 10
    what: get
    via: 1
  - at_ms: 12982
    item: 35
    what: add
    via: 1
  - at_ms: 13001
    item: 16
    what: eventual-query
    via: 1
  - at_ms: 13039
    item: 45
    what: eventual-get
    via: 3
  - at_ms: 13050
    item: 12
    what: add
    via: 2
  - at_ms: 13053
    item: 38
    what: query
    via: 2
  - at_ms: 13075
    item: 30
    what: eventual-get
    via: 2
  - at_ms: 13079
    item: 28
    what: eventual-get
    via: 3
  - at_ms: 13080
    item: 21
    what: get
    via: 2
  - at_ms: 13096
    item: 42
    what: eventual-get
    via: 3
  - at_ms: 13113
    item: 16
    what: get
    via: 3
  - at_ms: 13121
    item: 20
    what: query
    via: 0
  - at_ms: 13137
    item: 19
    what: get
    via: 1
  - at_ms: 13156
    item: 11
    what: get
    via: 0
  - at_ms: 13157
    item: 21
    what: add
    via: 1
  - at_ms: 13163
    item: 10
    what: eventual-query
    via: 3
  - at_ms: 13170
    item: 26
    what: get
    via: 0
  - at_ms: 13181
    item: 47
    what: delete-if
    via: 1
  - at_ms: 13185
    item: 39
    what: eventual-get
    via: 0
  - at_ms: 13200
    item: 19
    what: get
    via: 3
  - at_ms: 13218
    item: 35
    what: eventual-get
    via: 3
  - at_ms: 13257
    item: 44
    what: eventual-get
    via: 2
  - at_ms: 13288
    item: 42
    what: get
    via: 1
  - at_ms: 13327
    item: 39
    what: eventual-query
    via: 2
  - at_ms: 13341
    item: 42
    what: eventual-get
    via: 3
  - at_ms: 13348
    item: 34
    what: get
    via: 0
  - at_ms: 13371
    item: 16
    what: get
    via: 1
  - at_ms: 13379
    item: 36
    what: put
    via: 3
  - at_ms: 13397
    item: 26
    what: get
    via: 0
  - at_ms: 13422
    item: 34
    what: eventual-get
    via: 2
  - at_ms: 13457
    item: 44
    what: get
    via: 1
  - at_ms: 13477
    item: 13
    what: get
    via: 3
  - at_ms: 13512
    item: 13
    what: eventual-get
    via: 2
  - at_ms: 13518
    item: 7
    what: get
    via: 1
  - at_ms: 13548
    item: 25
    what: eventual-get
    via: 3
  - at_ms: 13562
    item: 4
    what: get
    via: 2
  - at_ms: 13562
    item: 10
    what: delete
    via: 1
  - at_ms: 13569
    item: 14
    what: get
    via: 0
  - at_ms: 13604
    item: 5
    what: get
    via: 0
  - at_ms: 13625
    item: 32
    what: eventual-query
    via: 2
  - at_ms: 13644
    item: 25
    what: query
    via: 2
  - at_ms: 13652
    item: 16
    what: eventual-get
    via: 2
  - at_ms: 13671
    item: 40
    what: eventual-get
    via: 3
  - at_ms: 13709
    item: 47
    what: get
    via: 3
  - at_ms: 13737
    item: 22
    what: query
    via: 3
  - at_ms: 13756
    item: 8
    what: eventual-query
    via: 1
  - at_ms: 13769
    item: 47
    what: eventual-get
    via: 1
  - at_ms: 13808
    item: 23
    what: get
    via: 2
  - at_ms: 13826
    item: 36
    what: eventual-get
    via: 0
  - at_ms: 13853
    item: 21
    what: query
    via: 2
  - at_ms: 13875
    item: 19
    what: get
    via: 1
  - at_ms: 13899
    item: 44
    what: get
    via: 2
  - at_ms: 13920
    item: 21
    what: eventual-get
    via: 3
  - at_ms: 13936
    item: 42
    what: query
    via: 1
  - at_ms: 13948
    item: 3
    what: eventual-query
    via: 2
  - at_ms: 13985
    item: 43
    what: eventual-query
    via: 1
  - at_ms: 13988
    item: 22
    what: get
    via: 2
  - at_ms: 14021
    item: 43
    what: put
    via: 2
  - at_ms: 14051
    item: 46
    what: get
    via: 3
  - at_ms: 14054
    item: 4
    what: eventual-get
    via: 1
  - at_ms: 14081
    item: 42
    what: get
    via: 0
  - at_ms: 14108
    item: 15
    what: eventual-get
    via: 2
  - at_ms: 14143
    item: 18
    what: eventual-query
    via: 1
  - at_ms: 14161
    item: 41
    what: get
    via: 1
  - at_ms: 14171
    item: 17
    what: get
    via: 0
  - at_ms: 14173
    item: 15
    what: query
    via: 1
  - at_ms: 14199
    item: 47
    what: eventual-get
    via: 2
  - at_ms: 14233
    item: 33
    what: eventual-query
    via: 3
  - at_ms: 14247
    item: 40
    what: delete
    via: 2
  - at_ms: 14255
    item: 4
    what: get
    via: 2
  - at_ms: 14291
    item: 22
    what: query
    via: 1
  - at_ms: 14307
    item: 37
    what: eventual-get
    via: 2
  - at_ms: 14317
    item: 44
    what: eventual-get
    via: 0
  - at_ms: 14347
    item: 19
    what: eventual-get
    via: 2
  - at_ms: 14357
    item: 30
    what: eventual-get
    via: 3
  - at_ms: 14393
    item: 40
    what: get
    via: 2
  - at_ms: 14394
    item: 29
    what: add
    via: 2
  - at_ms: 14431
    item: 22
    what: get
    via: 3
  - at_ms: 14460
    item: 30
    what: eventual-get
    via: 1
  - at_ms: 14480
    item: 7
    what: put
    via: 2
  - at_ms: 14511
    item: 6
    what: eventual-query
    via: 3
  - at_ms: 14516
    item: 5
    what: get
    via: 3
  - at_ms: 14518
    item: 47
    what: get
    via: 0
  - at_ms: 14553
    item: 29
    what: get
    via: 1
  - at_ms: 14589
    item: 21
    what: get
    via: 3
  - at_ms: 14615
    item: 16
    what: eventual-query
    via: 3
  - at_ms: 14616
    item: 12
    what: eventual-query
    via: 0
  - at_ms: 14616
    item: 39
    what: get
    via: 0
  - at_ms: 14627
    item: 4
    what: delete-if
    via: 0
  - at_ms: 14665
    item: 44
    what: get
    via: 2
  - at_ms: 14679
    item: 16
    what: get
    via: 3
  - at_ms: 14692
    item: 34
    what: eventual-get
    via: 0
  - at_ms: 14704
    item: 29
    what: eventual-get
    via: 0
  - at_ms: 14734
    item: 27
    what: get
    via: 2
  - at_ms: 14752
    item: 12
    what: get
    via: 0
  - at_ms: 14784
    item: 7
    what: delete-if
    via: 3
  - at_ms: 14790
    item: 31
    what: get
    via: 2
  - at_ms: 14805
    item: 4
    what: eventual-get
    via: 1
  - at_ms: 14813
    item: 6
    what: add
    via: 1
  - at_ms: 14813
    item: 38
    what: eventual-get
    via: 3
  - at_ms: 14821
    item: 34
    what: put-if
    via: 3
  - at_ms: 14853
    item: 37
    what: eventual-get
    via: 2
  - at_ms: 14859
    item: 11
    what: query
    via: 2
  - at_ms: 14888
    item: 9
    what: eventual-get
    via: 0
  - at_ms: 14909
    item: 46
    what: query
    via: 1
  - at_ms: 14915
    item: 32
    what: eventual-query
    via: 2
  - at_ms: 14919
    item: 22
    what: get
    via: 2
  - at_ms: 14926
    item: 3
    what: get
    via: 3
  - at_ms: 14939
    item: 8
    what: get
    via: 2
  - at_ms: 14960
    item: 6
    what: query
    via: 2
  - at_ms: 14974
    item: 33
    what: eventual-get
    via: 0
  - at_ms: 14991
    item: 18
    what: get
    via: 0
  - at_ms: 15029
    item: 31
    what: add
    via: 0
  - at_ms: 15056
    item: 34
    what: eventual-get
    via: 0
  - at_ms: 15095
    item: 43
    what: eventual-get
    via: 1
  - at_ms: 15122
    item: 47
    what: add
    via: 3
  - at_ms: 15160
    item: 14
    what: get
    via: 2
  - at_ms: 15175
    item: 16
    what: eventual-query
    via: 1
  - at_ms: 15184
    item: 15
    what: get
    via: 3
  - at_ms: 15223
    item: 8
    what: get
    via: 3
  - at_ms: 15227
    item: 8
    what: get
    via: 3
  - at_ms: 15243
    item: 47
    what: eventual-get
    via: 3
  - at_ms: 15249
    item: 47
    what: get
    via: 3
  - at_ms: 15251
    item: 10
    what: get
    via: 2
  - at_ms: 15280
    item: 45
    what: eventual-get
    via: 0
  - at_ms: 15292
    item: 7
    what: eventual-get
    via: 2
  - at_ms: 15323
    item: 35
    what: add
    via: 1
  - at_ms: 15335
    item: 24
    what: eventual-get
    via: 1
  - at_ms: 15366
    item: 17
    what: get
    via: 1
  - at_ms: 15371
    item: 28
    what: eventual-get
    via: 0
  - at_ms: 15371
    item: 17
    what: eventual-query
    via: 0
  - at_ms: 15376
    item: 9
    what: get
    via: 3
  - at_ms: 15379
    item: 45
    what: query
    via: 1
  - at_ms: 15412
    item: 37
    what: eventual-query
    via: 0
  - at_ms: 15416
    item: 28
    what: eventual-get
    via: 3
  - at_ms: 15428
    item: 8
    what: get
    via: 0
  - at_ms: 15465
    item: 21
    what: query
    via: 3
  - at_ms: 15501
    item: 20
    what: delete
    via: 3
  - at_ms: 15530
    item: 16
    what: get
    via: 1
  - at_ms: 15535
    item: 25
    what: eventual-get
    via: 3
  - at_ms: 15561
    item: 25
    what: get
    via: 2
  - at_ms: 15580
    item: 16
    what: get
    via: 0
  - at_ms: 15603
    item: 45
    what: eventual-query
    via: 2
  - at_ms: 15621
    item: 8
    what: query
    via: 0
  - at_ms: 15639
    item: 2
    what: get
    via: 2
  - at_ms: 15651
    item: 17
    what: eventual-get
    via: 0
  - at_ms: 15678
    item: 46
    what: add
    via: 3
  - at_ms: 15707
    item: 13
    what: get
    via: 1
  - at_ms: 15738
    item: 45
    what: eventual-get
    via: 0
  - at_ms: 15766
    item: 26
    what: eventual-get
    via: 3
  - at_ms: 15803
    item: 11
    what: get
    via: 1
  - at_ms: 15837
    item: 36
    what: eventual-query
    via: 2
  - at_ms: 15860
    item: 43
    what: eventual-query
    via: 2
  - at_ms: 15871
    item: 20
    what: eventual-query
    via: 1
  - at_ms: 15909
    item: 33
    what: eventual-get
    via: 0
  - at_ms: 15935
    item: 2
    what: add
    via: 2
  - at_ms: 15970
    item: 30
    what: get
    via: 0
  - at_ms: 15989
    item: 33
    what: get
    via: 3
  - at_ms: 16028
    item: 1
    what: query
    via: 0
  - at_ms: 16055
    item: 46
    what: query
    via: 3
  - at_ms: 16055
    item: 27
    what: get
    via: 3
  - at_ms: 16085
    item: 16
    what: get
    via: 1
  - at_ms: 16110
    item: 19
    what: eventual-query
    via: 0
  - at_ms: 16141
    item: 40
    what: query
    via: 2
  - at_ms: 16141
    item: 14
    what: get
    via: 3
  - at_ms: 16180
    item: 1
    what: query
    via: 2
  - at_ms: 16209
    item: 11
    what: eventual-query
    via: 1
  - at_ms: 16245
    item: 35
    what: query
    via: 0
  - at_ms: 16259
    item: 43
    what: eventual-get
    via: 1
  - at_ms: 16274
    item: 34
    what: query
    via: 1
  - at_ms: 16304
    item: 30
    what: eventual-get
    via: 1
  - at_ms: 16314
    item: 33
    what: eventual-query
    via: 1
  - at_ms: 16322
    item: 5
    what: get
    via: 0
  - at_ms: 16339
    item: 3
    what: eventual-get
    via: 0
  - at_ms: 16350
    item: 5
    what: get
    via: 0
  - at_ms: 16367
    item: 35
    what: query
    via: 3
  - at_ms: 16388
    item: 47
    what: eventual-get
    via: 3
  - at_ms: 16393
    item: 11
    what: get
    via: 3
  - at_ms: 16409
    item: 29
    what: eventual-query
    via: 0
  - at_ms: 16411
    item: 9
    what: get
    via: 2
  - at_ms: 16413
    item: 18
    what: get
    via: 3
  - at_ms: 16434
    item: 19
    what: eventual-get
    via: 1
  - at_ms: 16450
    item: 10
    what: get
    via: 3
  - at_ms: 16455
    item: 30
    what: eventual-query
    via: 2
  - at_ms: 16455
    item: 2
    what: query
    via: 2
  - at_ms: 16486
    item: 33
    what: get
    via: 3
  - at_ms: 16493
    item: 6
    what: eventual-get
    via: 3
  - at_ms: 16502
    item: 18
    what: query
    via: 3
  - at_ms: 16539
    item: 43
    what: query
    via: 3
  - at_ms: 16568
    item: 9
    what: get
    via: 2
  - at_ms: 16599
    item: 14
    what: query
    via: 3
  - at_ms: 16599
    item: 8
    what: get
    via: 1
  - at_ms: 16609
    item: 21
    what: eventual-get
    via: 3
  - at_ms: 16619
    item: 27
    what: get
    via: 0
  - at_ms: 16621
    item: 3
    what: eventual-query
    via: 3
  - at_ms: 16651
    item: 9
    what: eventual-get
    via: 1
  - at_ms: 16683
    item: 15
    what: put-if
    via: 3
  - at_ms: 16716
    item: 6
    what: get
    via: 3
  - at_ms: 16753
    item: 24
    what: get
    via: 0
  - at_ms: 16765
    item: 0
    what: get
    via: 0
  - at_ms: 16766
    item: 39
    what: eventual-get
    via: 1
  - at_ms: 16786
    item: 8
    what: get
    via: 2
  - at_ms: 16824
    item: 16
    what: put
    via: 3
  - at_ms: 16837
    item: 3
    what: eventual-get
    via: 3
  - at_ms: 16876
    item: 22
    what: get
    via: 1
  - at_ms: 16881
    item: 35
    what: eventual-get
    via: 3
  - at_ms: 16897
    item: 9
    what: get
    via: 2
  - at_ms: 16925
    item: 27
    what: eventual-query
    via: 2
  - at_ms: 16952
    item: 7
    what: get
    via: 0
  - at_ms: 16985
    item: 18
    what: add
    via: 1
  - at_ms: 16995
    item: 42
    what: query
    via: 0
  - at_ms: 17025
    item: 47
    what: get
    via: 2
  - at_ms: 17043
    item: 32
    what: eventual-get
    via: 3
  - at_ms: 17043
    item: 47
    what: eventual-get
    via: 0
  - at_ms: 17054
    item: 5
    what: eventual-get
    via: 2
  - at_ms: 17058
    item: 28
    what: eventual-query
    via: 2
  - at_ms: 17077
    item: 15
    what: get
    via: 1
  - at_ms: 17107
    item: 43
    what: eventual-get
    via: 3
  - at_ms: 17142
    item: 15
    what: get
    via: 1
  - at_ms: 17147
    item: 0
    what: eventual-query
    via: 3
  - at_ms: 17165
    item: 47
    what: query
    via: 1
  - at_ms: 17165
    item: 37
    what: eventual-get
    via: 0
  - at_ms: 17165
    item: 12
    what: eventual-get
    via: 3
  - at_ms: 17198
    item: 47
    what: query
    via: 1
  - at_ms: 17213
    item: 8
    what: get
    via: 1
  - at_ms: 17227
    item: 7
    what: eventual-get
    via: 2
  - at_ms: 17237
    item: 8
    what: add
    via: 2
  - at_ms: 17258
    item: 15
    what: get
    via: 2
  - at_ms: 17286
    item: 0
    what: eventual-query
    via: 3
  - at_ms: 17322
    item: 28
    what: eventual-query
    via: 0
  - at_ms: 17355
    item: 3
    what: get
    via: 3
  - at_ms: 17366
    item: 0
    what: get
    via: 0
  - at_ms: 17373
    item: 1
    what: eventual-get
    via: 3
  - at_ms: 17403
    item: 19
    what: eventual-query
    via: 3
  - at_ms: 17441
    item: 3
    what: query
    via: 3
  - at_ms: 17450
    item: 27
    what: get
    via: 3
  - at_ms: 17486
    item: 22
    what: get
    via: 1
  - at_ms: 17524
    item: 43
    what: get
    via: 2
  - at_ms: 17543
    item: 9
    what: add
    via: 3
  - at_ms: 17573
    item: 40
    what: eventual-get
    via: 0
  - at_ms: 17608
    item: 4
    what: get
    via: 1
  - at_ms: 17639
    item: 30
    what: eventual-query
    via: 2
  - at_ms: 17672
    item: 42
    what: get
    via: 2
  - at_ms: 17680
    item: 32
    what: eventual-get
    via: 1
  - at_ms: 17684
    item: 2
    what: put-if
    via: 2
  - at_ms: 17699
    item: 45
    what: get
    via: 2
  - at_ms: 17717
    item: 32
    what: eventual-get
    via: 3
  - at_ms: 17731
    item: 33
    what: eventual-get
    via: 2
  - at_ms: 17762
    item: 3
    what: eventual-get
    via: 0
  - at_ms: 17779
    item: 26
    what: get
    via: 2
  - at_ms: 17786
    item: 22
    what: eventual-query
    via: 1
  - at_ms: 17806
    item: 17
    what: get
    via: 3
  - at_ms: 17842
    item: 32
    what: eventual-query
    via: 3
  - at_ms: 17868
    item: 37
    what: add
    via: 0
  - at_ms: 17907
    item: 24
    what: eventual-query
    via: 1
  - at_ms: 17921
    item: 36
    what: get
    via: 3
  - at_ms: 17943
    item: 44
    what: put-if
    via: 3
  - at_ms: 17943
    item: 14
    what: eventual-query
    via: 0
  - at_ms: 17967
    item: 2
    what: get
    via: 1
  - at_ms: 17989
    item: 40
    what: add
    via: 1
  - at_ms: 18026
    item: 12
    what: get
    via: 1
  - at_ms: 18063
    item: 40
    what: eventual-query
    via: 3
  - at_ms: 18087
    item: 4
    what: put
    via: 2
  - at_ms: 18097
    item: 28
    what: add
    via: 3
  - at_ms: 18098
    item: 45
    what: query
    via: 3
  - at_ms: 18116
    item: 19
    what: get
    via: 2
  - at_ms: 18152
    item: 46
    what: get
    via: 1
  - at_ms: 18158
    item: 24
    what: get
    via: 2
  - at_ms: 18161
    item: 6
    what: add
    via: 3
  - at_ms: 18188
    item: 18
    what: eventual-get
    via: 0
  - at_ms: 18215
    item: 6
    what: get
    via: 3
  - at_ms: 18243
    item: 3
    what: add
    via: 3
  - at_ms: 18252
    item: 0
    what: eventual-get
    via: 1
  - at_ms: 18274
    item: 1
    what: eventual-get
    via: 2
  - at_ms: 18277
    item: 47
    what: eventual-query
    via: 1
  - at_ms: 18300
    item: 28
    what: get
    via: 2
  - at_ms: 18304
    item: 29
    what: eventual-get
    via: 3
  - at_ms: 18310
    item: 41
    what: get
    via: 1
  - at_ms: 18342
    item: 46
    what: get
    via: 1
  - at_ms: 18364
    item: 28
    what: get
    via: 0
  - at_ms: 18398
    item: 33
    what: get
    via: 3
  - at_ms: 18420
    item: 31
    what: delete
    via: 1
  - at_ms: 18421
    item: 3
    what: put
    via: 0
  - at_ms: 18453
    item: 8
    what: get
    via: 1
  - at_ms: 18491
    item: 39
    what: get
    via: 3
  - at_ms: 18511
    item: 12
    what: eventual-get
    via: 3
  - at_ms: 18522
    item: 4
    what: get
    via: 0
  - at_ms: 18538
    item: 27
    what: get
    via: 1
  - at_ms: 18553
    item: 18
    what: get
    via: 2
  - at_ms: 18559
    item: 45
    what: get
    via: 2
  - at_ms: 18589
    item: 11
    what: add
    via: 1
  - at_ms: 18604
    item: 14
    what: get
    via: 2
  - at_ms: 18626
    item: 5
    what: get
    via: 1
  - at_ms: 18657
    item: 39
    what: get
    via: 1
  - at_ms: 18669
    item: 47
    what: eventual-query
    via: 1
  - at_ms: 18685
    item: 37
    what: get
    via: 0
  - at_ms: 18710
    item: 39
    what: get
    via: 3
  - at_ms: 18748
    item: 5
    what: get
    via: 3
  - at_ms: 18752
    item: 7
    what: get
    via: 3
  - at_ms: 18755
    item: 38
    what: get
    via: 3
  - at_ms: 18790
    item: 35
    what: eventual-query
    via: 3
  - at_ms: 18799
    item: 14
    what: eventual-get
    via: 0
  - at_ms: 18817
    item: 24
    what: eventual-query
    via: 3
  - at_ms: 18833
    item: 5
    what: get
    via: 3
  - at_ms: 18848
    item: 42
    what: eventual-get
    via: 2
  - at_ms: 18852
    item: 29
    what: get
    via: 2
  - at_ms: 18853
    item: 22
    what: eventual-query
    via: 1
  - at_ms: 18853
    item: 40
    what: eventual-query
    via: 1
  - at_ms: 18891
    item: 33
    what: eventual-query
    via: 2
  - at_ms: 18907
    item: 0
    what: get
    via: 1
  - at_ms: 18929
    item: 1
    what: query
    via: 3
  - at_ms: 18961
    item: 4
    what: get
    via: 1
  - at_ms: 18981
    item: 44
    what: query
    via: 1
  - at_ms: 18988
    item: 31
    what: add
    via: 0
  - at_ms: 19006
    item: 34
    what: get
    via: 0
  - at_ms: 19018
    item: 6
    what: put-if
    via: 1
  - at_ms: 19050
    item: 47
    what: get
    via: 0
  - at_ms: 19051
    item: 30
    what: add
    via: 3
  - at_ms: 19067
    item: 0
    what: eventual-query
    via: 2
  - at_ms: 19100
    item: 6
    what: get
    via: 0
  - at_ms: 19115
    item: 26
    what: eventual-query
    via: 0
  - at_ms: 19147
    item: 31
    what: eventual-query
    via: 0
  - at_ms: 19165
    item: 18
    what: query
    via: 0
  - at_ms: 19203
    item: 33
    what: eventual-get
    via: 0
  - at_ms: 19222
    item: 15
    what: put-if
    via: 1
  - at_ms: 19231
    item: 8
    what: put-if
    via: 0
  - at_ms: 19260
    item: 21
    what: get
    via: 1
  - at_ms: 19267
    item: 9
    what: eventual-get
    via: 1
  - at_ms: 19276
    item: 27
    what: get
    via: 1
  - at_ms: 19299
    item: 19
    what: get
    via: 1
  - at_ms: 19337
    item: 19
    what: get
    via: 3
  - at_ms: 19372
    item: 6
    what: get
    via: 2
  - at_ms: 19390
    item: 45
    what: query
    via: 0
  - at_ms: 19418
    item: 25
    what: get
    via: 3
  - at_ms: 19450
    item: 43
    what: get
    via: 2
  - at_ms: 19451
    item: 28
    what: eventual-get
    via: 0
  - at_ms: 19455
    item: 18
    what: get
    via: 1
  - at_ms: 19491
    item: 31
    what: query
    via: 2
  - at_ms: 19505
    item: 10
    what: add
    via: 1
  - at_ms: 19536
    item: 25
    what: get
    via: 2
  - at_ms: 19544
    item: 0
    what: query
    via: 0
  - at_ms: 19549
    item: 46
    what: eventual-query
    via: 2
  - at_ms: 19563
    item: 46
    what: get
    via: 0
  - at_ms: 19586
    item: 6
    what: get
    via: 3
  - at_ms: 19590
    item: 37
    what: get
    via: 0
  - at_ms: 19590
    item: 32
    what: eventual-get
    via: 2
  - at_ms: 19619
    item: 3
    what: query
    via: 2
  - at_ms: 19640
    item: 5
    what: eventual-get
    via: 1
  - at_ms: 19661
    item: 17
    what: eventual-query
    via: 1
  - at_ms: 19678
    item: 47
    what: get
    via: 1
  - at_ms: 19705
    item: 37
    what: get
    via: 3
  - at_ms: 19724
    item: 20
    what: eventual-get
    via: 2
  - at_ms: 19731
    item: 18
    what: put-if
    via: 3
  - at_ms: 19753
    item: 7
    what: delete
    via: 1
  - at_ms: 19785
    item: 19
    what: delete
    via: 1
  - at_ms: 19813
    item: 24
    what: add
    via: 0
  - at_ms: 19840
    item: 43
    what: get
    via: 3
  - at_ms: 19851
    item: 15
    what: get
    via: 2
  - at_ms: 19867
    item: 9
    what: add
    via: 2
  - at_ms: 19872
    item: 13
    what: get
    via: 2
  - at_ms: 19874
    item: 42
    what: eventual-get
    via: 1
  - at_ms: 19883
    item: 41
    what: eventual-query
    via: 2
  - at_ms: 19904
    item: 42
    what: eventual-get
    via: 1
  - at_ms: 19930
    item: 45
    what: get
    via: 1
  - at_ms: 19962
    item: 6
    what: get
    via: 3
  - at_ms: 19992
    item: 39
    what: eventual-query
    via: 1
  - at_ms: 19996
    item: 20
    what: put-if
    via: 2
  - at_ms: 20013
    item: 32
    what: query
    via: 3
  - at_ms: 20045
    item: 1
    what: get
    via: 3
  - at_ms: 20045
    item: 26
    what: get
    via: 0
  - at_ms: 20047
    item: 37
    what: eventual-get
    via: 3
  - at_ms: 20062
    item: 18
    what: query
    via: 3
  - at_ms: 20094
    item: 28
    what: eventual-query
    via: 1
  - at_ms: 20111
    item: 36
    what: eventual-get
    via: 1
  - at_ms: 20142
    item: 31
    what: add
    via: 3
  - at_ms: 20142
    item: 30
    what: put-if
    via: 2
  - at_ms: 20168
    item: 3
    what: eventual-get
    via: 3
  - at_ms: 20193
    item: 18
    what: get
    via: 0
  - at_ms: 20225
    item: 44
    what: eventual-query
    via: 0
  - at_ms: 20227
    item: 30
    what: eventual-get
    via: 1
  - at_ms: 20262
    item: 32
    what: get
    via: 3
  - at_ms: 20262
    item: 12
    what: get
    via: 0
  - at_ms: 20262
    item: 18
    what: get
    via: 1
  - at_ms: 20272
    item: 16
    what: get
    via: 3
  - at_ms: 20296
    item: 14
    what: eventual-query
    via: 2
  - at_ms: 20334
    item: 42
    what: get
    via: 3
  - at_ms: 20362
    item: 2
    what: put-if
    via: 2
  - at_ms: 20395
    item: 23
    what: get
    via: 0
  - at_ms: 20407
    item: 38
    what: eventual-query
    via: 0
  - at_ms: 20412
    item: 9
    what: get
    via: 0
  - at_ms: 20422
    item: 40
    what: get
    via: 2
  - at_ms: 20433
    item: 21
    what: eventual-get
    via: 0
  - at_ms: 20464
    item: 15
    what: eventual-query
    via: 1
  - at_ms: 20467
    item: 22
    what: get
    via: 0
  - at_ms: 20496
    item: 33
    what: put-if
    via: 0
  - at_ms: 20505
    item: 13
    what: get
    via: 2
  - at_ms: 20510
    item: 41
    what: get
    via: 3
  - at_ms: 20538
    item: 40
    what: eventual-get
    via: 0
  - at_ms: 20548
    item: 16
    what: eventual-get
    via: 3
  - at_ms: 20586
    item: 10
    what: get
    via: 3
  - at_ms: 20590
    item: 42
    what: eventual-get
    via: 2
  - at_ms: 20610
    item: 19
    what: get
    via: 0
  - at_ms: 20621
    item: 41
    what: eventual-get
    via: 2
  - at_ms: 20647
    item: 7
    what: get
    via: 2
  - at_ms: 20678
    item: 12
    what: get
    via: 3
  - at_ms: 20701
    item: 5
    what: delete-if
    via: 3
  - at_ms: 20706
    item: 35
    what: add
    via: 3
  - at_ms: 20712
    item: 20
    what: query
    via: 3
  - at_ms: 20718
    item: 30
    what: get
    via: 2
  - at_ms: 20737
    item: 47
    what: get
    via: 0
  - at_ms: 20768
    item: 38
    what: eventual-get
    via: 1
  - at_ms: 20790
    item: 6
    what: eventual-get
    via: 0
  - at_ms: 20822
    item: 43
    what: get
    via: 0
  - at_ms: 20830
    item: 1
    what: eventual-query
    via: 1
  - at_ms: 20862
    item: 47
    what: add
    via: 1
  - at_ms: 20896
    item: 10
    what: put-if
    via: 3
  - at_ms: 20921
    item: 14
    what: eventual-query
    via: 1
  - at_ms: 20925
    item: 38
    what: query
    via: 2
  - at_ms: 20963
    item: 6
    what: query
    via: 2
  - at_ms: 20980
    item: 44
    what: eventual-get
    via: 1
  - at_ms: 20995
    item: 41
    what: query
    via: 0
  - at_ms: 21027
    item: 35
    what: add
    via: 0
  - at_ms: 21049
    item: 23
    what: get
    via: 2
  - at_ms: 21055
    item: 46
    what: get
    via: 0
  - at_ms: 21070
    item: 13
    what: eventual-get
    via: 3
  - at_ms: 21077
    item: 7
    what: get
    via: 3
  - at_ms: 21107
    item: 24
    what: eventual-get
    via: 2
  - at_ms: 21128
    item: 47
    what: query
    via: 0
  - at_ms: 21130
    item: 34
    what: query
    via: 3
  - at_ms: 21147
    item: 9
    what: get
    via: 3
  - at_ms: 21152
    item: 4
    what: get
    via: 3
  - at_ms: 21156
    item: 41
    what: get
    via: 0
  - at_ms: 21182
    item: 27
    what: get
    via: 2
  - at_ms: 21187
    item: 45
    what: query
    via: 1
  - at_ms: 21189
    item: 12
    what: put-if
    via: 2
  - at_ms: 21191
    item: 0
    what: get
    via: 3
  - at_ms: 21223
    item: 0
    what: get
    via: 3
  - at_ms: 21261
    item: 42
    what: delete-if
    via: 3
  - at_ms: 21270
    item: 41
    what: get
    via: 0
  - at_ms: 21291
    item: 33
    what: delete-if
    via: 0
  - at_ms: 21294
    item: 24
    what: get
    via: 3
  - at_ms: 21306
    item: 38
    what: get
    via: 0
  - at_ms: 21332
    item: 38
    what: get
    via: 3
  - at_ms: 21346
    item: 47
    what: eventual-query
    via: 2
  - at_ms: 21370
    item: 34
    what: get
    via: 1
  - at_ms: 21388
    item: 27
    what: get
    via: 1
  - at_ms: 21416
    item: 39
    what: get
    via: 2
  - at_ms: 21416
    item: 25
    what: eventual-get
    via: 0
  - at_ms: 21450
    item: 21
    what: eventual-get
    via: 1
  - at_ms: 21463
    item: 20
    what: get
    via: 3
  - at_ms: 21467
    item: 14
    what: query
    via: 3
  - at_ms: 21471
    item: 23
    what: eventual-query
    via: 2
  - at_ms: 21489
    item: 47
    what: eventual-query
    via: 2
  - at_ms: 21515
    item: 13
    what: get
    via: 3
  - at_ms: 21519
    item: 5
    what: get
    via: 0
  - at_ms: 21540
    item: 43
    what: put
    via: 0
  - at_ms: 21569
    item: 34
    what: eventual-query
    via: 3
  - at_ms: 21593
    item: 47
    what: add
    via: 3
  - at_ms: 21605
    item: 4
    what: eventual-query
    via: 1
  - at_ms: 21612
    item: 37
    what: get
    via: 0
  - at_ms: 21649
    item: 27
    what: eventual-get
    via: 0
  - at_ms: 21666
    item: 14
    what: put
    via: 1
  - at_ms: 21668
    item: 36
    what: eventual-get
    via: 2
  - at_ms: 21670
    item: 39
    what: eventual-query
    via: 0
  - at_ms: 21706
    item: 34
    what: add
    via: 2
  - at_ms: 21733
    item: 44
    what: eventual-get
    via: 1
  - at_ms: 21768
    item: 30
    what: get
    via: 2
  - at_ms: 21774
    item: 46
    what: eventual-get
    via: 0
  - at_ms: 21777
    item: 10
    what: eventual-query
    via: 3
  - at_ms: 21781
    item: 29
    what: get
    via: 2
  - at_ms: 21817
    item: 40
    what: eventual-get
    via: 2
  - at_ms: 21818
    item: 21
    what: put
    via: 0
  - at_ms: 21826
    item: 37
    what: query
    via: 0
  - at_ms: 21843
    item: 27
    what: eventual-get
    via: 0
  - at_ms: 21852
    item: 3
    what: delete
    via: 3
  - at_ms: 21857
    item: 16
    what: query
    via: 1
  - at_ms: 21864
    item: 12
    what: get
    via: 2
  - at_ms: 21895
    item: 20
    what: query
    via: 3
  - at_ms: 21901
    item: 41
    what: get
    via: 2
  - at_ms: 21939
    item: 5
    what: get
    via: 1
  - at_ms: 21964
    item: 32
    what: get
    via: 3
  - at_ms: 21976
    item: 36
    what: eventual-query
    via: 1
  - at_ms: 21995
    item: 47
    what: get
    via: 2
  - at_ms: 22004
    item: 26
    what: eventual-query
    via: 2
  - at_ms: 22023
    item: 31
    what: get
    via: 3
  - at_ms: 22056
    item: 12
    what: query
    via: 3
  - at_ms: 22075
    item: 39
    what: get
    via: 2
  - at_ms: 22105
    item: 10
    what: eventual-get
    via: 2
  - at_ms: 22134
    item: 8
    what: eventual-get
    via: 0
  - at_ms: 22143
    item: 4
    what: get
    via: 3
  - at_ms: 22149
    item: 41
    what: get
    via: 2
  - at_ms: 22182
    item: 47
    what: eventual-get
    via: 2
  - at_ms: 22196
    item: 13
    what: get
    via: 3
  - at_ms: 22223
    item: 24
    what: query
    via: 0
  - at_ms: 22253
    item: 31
    what: get
    via: 1
  - at_ms: 22280
    item: 4
    what: eventual-query
    via: 3
  - at_ms: 22318
    item: 14
    what: query
    via: 2
  - at_ms: 22342
    item: 25
    what: eventual-query
    via: 0
  - at_ms: 22346
    item: 34
    what: eventual-get
    via: 1
  - at_ms: 22360
    item: 28
    what: get
    via: 0
  - at_ms: 22360
    item: 40
    what: eventual-get
    via: 0
  - at_ms: 22381
    item: 4
    what: get
    via: 1
  - at_ms: 22397
    item: 17
    what: put-if
    via: 3
  - at_ms: 22418
    item: 31
    what: eventual-get
    via: 2
  - at_ms: 22441
    item: 34
    what: get
    via: 0
  - at_ms: 22451
    item: 36
    what: delete
    via: 1
  - at_ms: 22478
    item: 24
    what: get
    via: 3
  - at_ms: 22507
    item: 1
    what: get
    via: 3
  - at_ms: 22525
    item: 46
    what: eventual-query
    via: 1
  - at_ms: 22544
    item: 45
    what: eventual-get
    via: 3
  - at_ms: 22577
    item: 36
    what: eventual-query
    via: 1
  - at_ms: 22586
    item: 11
    what: eventual-query
    via: 2
  - at_ms: 22600
    item: 35
    what: eventual-get
    via: 3
  - at_ms: 22633
    item: 45
    what: get
    via: 1
  - at_ms: 22640
    item: 36
    what: put-if
    via: 1
  - at_ms: 22670
    item: 8
    what: query
    via: 3
  - at_ms: 22685
    item: 11
    what: get
    via: 0
  - at_ms: 22686
    item: 37
    what: eventual-get
    via: 1
  - at_ms: 22721
    item: 34
    what: eventual-get
    via: 0
  - at_ms: 22722
    item: 28
    what: get
    via: 0
  - at_ms: 22737
    item: 20
    what: put-if
    via: 1
  - at_ms: 22768
    item: 9
    what: eventual-query
    via: 1
  - at_ms: 22788
    item: 12
    what: add
    via: 0
  - at_ms: 22792
    item: 2
    what: eventual-query
    via: 1
  - at_ms: 22804
    item: 25
    what: get
    via: 0
  - at_ms: 22823
    item: 25
    what: get
    via: 0
  - at_ms: 22860
    item: 44
    what: get
    via: 1
  - at_ms: 22869
    item: 17
    what: add
    via: 2
  - at_ms: 22882
    item: 21
    what: get
    via: 0
  - at_ms: 22906
    item: 24
    what: eventual-get
    via: 1
  - at_ms: 22931
    item: 29
    what: eventual-get
    via: 2
  - at_ms: 22954
    item: 15
    what: get
    via: 0
    must_succeed: true
  - at_ms: 22972
    item: 6
    what: get
    via: 0
    must_succeed: true
  - at_ms: 23006
    item: 46
    what: get
    via: 0
    must_succeed: true
  - at_ms: 23037
    item: 1
    what: get
    via: 0
    must_succeed: true
  - at_ms: 23057
    item: 46
    what: add
    via: 2
    must_succeed: true
  - at_ms: 23080
    item: 38
    what: query
    via: 3
    must_succeed: true
  - at_ms: 23086
    item: 27
    what: get
    via: 1
  - at_ms: 23119
    item: 18
    what: eventual-query
    via: 2
    must_succeed: true
  - at_ms: 23119
    item: 34
    what: eventual-get
    via: 2
    must_succeed: true
  - at_ms: 23145
    item: 1
    what: delete-if
    via: 1
  - at_ms: 23172
    item: 13
    what: get
    via: 1
  - at_ms: 23201
    item: 11
    what: get
    via: 3
    must_succeed: true
  - at_ms: 23234
    item: 30
    what: get
    via: 2
    must_succeed: true
  - at_ms: 23258
    item: 38
    what: eventual-query
    via: 0
    must_succeed: true
  - at_ms: 23297
    item: 15
    what: eventual-get
    via: 2
    must_succeed: true
  - at_ms: 23332
    item: 15
    what: put-if
    via: 2
    must_succeed: true
  - at_ms: 23348
    item: 41
    what: get
    via: 2
    must_succeed: true
  - at_ms: 23349
    item: 1
    what: put
    via: 1
  - at_ms: 23357
    item: 7
    what: get
    via: 3
    must_succeed: true
  - at_ms: 23387
    item: 47
    what: get
    via: 3
    must_succeed: true
  - at_ms: 23400
    item: 14
    what: delete-if
    via: 1
  - at_ms: 23402
    item: 27
    what: eventual-get
    via: 2
    must_succeed: true
  - at_ms: 23418
    item: 23
    what: eventual-query
    via: 3
    must_succeed: true
  - at_ms: 23450
    item: 5
    what: query
    via: 3
    must_succeed: true
  - at_ms: 23464
    item: 7
    what: delete-if
    via: 2
    must_succeed: true
  - at_ms: 23479
    item: 20
    what: put-if
    via: 0
    must_succeed: true
  - at_ms: 23479
    item: 18
    what: query
    via: 0
    must_succeed: true
  - at_ms: 23481
    item: 14
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 23493
    item: 41
    what: get
    via: 3
    must_succeed: true
  - at_ms: 23503
    item: 46
    what: eventual-get
    via: 1
  - at_ms: 23507
    item: 17
    what: get
    via: 3
    must_succeed: true
  - at_ms: 23528
    item: 0
    what: eventual-query
    via: 1
  - at_ms: 23564
    item: 37
    what: get
    via: 2
    must_succeed: true
  - at_ms: 23591
    item: 4
    what: eventual-query
    via: 2
    must_succeed: true
  - at_ms: 23601
    item: 44
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 23634
    item: 42
    what: add
    via: 2
    must_succeed: true
  - at_ms: 23638
    item: 41
    what: get
    via: 1
  - at_ms: 23676
    item: 32
    what: eventual-query
    via: 3
    must_succeed: true
  - at_ms: 23683
    item: 6
    what: add
    via: 1
  - at_ms: 23686
    item: 20
    what: eventual-get
    via: 1
  - at_ms: 23688
    item: 13
    what: query
    via: 2
    must_succeed: true
  - at_ms: 23702
    item: 37
    what: get
    via: 2
    must_succeed: true
  - at_ms: 23715
    item: 42
    what: get
    via: 0
    must_succeed: true
  - at_ms: 23752
    item: 21
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 23766
    item: 33
    what: get
    via: 3
    must_succeed: true
  - at_ms: 23802
    item: 39
    what: get
    via: 2
    must_succeed: true
  - at_ms: 23841
    item: 32
    what: put
    via: 3
    must_succeed: true
  - at_ms: 23861
    item: 36
    what: eventual-query
    via: 3
    must_succeed: true
  - at_ms: 23865
    item: 41
    what: get
    via: 0
    must_succeed: true
  - at_ms: 23894
    item: 37
    what: get
    via: 3
    must_succeed: true
  - at_ms: 23895
    item: 43
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 23927
    item: 34
    what: put-if
    via: 0
    must_succeed: true
  - at_ms: 23929
    item: 35
    what: eventual-query
    via: 1
  - at_ms: 23931
    item: 31
    what: eventual-get
    via: 1
  - at_ms: 23963
    item: 17
    what: get
    via: 1
  - at_ms: 23967
    item: 41
    what: eventual-get
    via: 2
    must_succeed: true
  - at_ms: 23989
    item: 14
    what: get
    via: 3
    must_succeed: true
  - at_ms: 24001
    item: 19
    what: query
    via: 0
    must_succeed: true
  - at_ms: 24036
    item: 46
    what: eventual-query
    via: 1
  - at_ms: 24048
    item: 37
    what: query
    via: 3
    must_succeed: true
  - at_ms: 24062
    item: 28
    what: get
    via: 0
    must_succeed: true
  - at_ms: 24083
    item: 14
    what: get
    via: 3
    must_succeed: true
  - at_ms: 24112
    item: 42
    what: eventual-get
    via: 2
    must_succeed: true
  - at_ms: 24143
    item: 44
    what: eventual-query
    via: 0
    must_succeed: true
  - at_ms: 24145
    item: 1
    what: add
    via: 1
  - at_ms: 24168
    item: 24
    what: add
    via: 2
    must_succeed: true
  - at_ms: 24198
    item: 6
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 24220
    item: 2
    what: eventual-get
    via: 1
  - at_ms: 24248
    item: 12
    what: delete
    via: 0
    must_succeed: true
  - at_ms: 24250
    item: 18
    what: put
    via: 1
  - at_ms: 24282
    item: 39
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 24320
    item: 37
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 24356
    item: 24
    what: query
    via: 0
    must_succeed: true
  - at_ms: 24359
    item: 46
    what: get
    via: 1
  - at_ms: 24386
    item: 0
    what: query
    via: 0
    must_succeed: true
  - at_ms: 24401
    item: 26
    what: eventual-query
    via: 2
    must_succeed: true
  - at_ms: 24422
    item: 39
    what: eventual-get
    via: 1
  - at_ms: 24455
    item: 44
    what: query
    via: 3
    must_succeed: true
  - at_ms: 24461
    item: 33
    what: eventual-query
    via: 0
    must_succeed: true
  - at_ms: 24462
    item: 33
    what: get
    via: 1
  - at_ms: 24484
    item: 42
    what: add
    via: 1
  - at_ms: 24486
    item: 12
    what: eventual-get
    via: 1
  - at_ms: 24489
    item: 1
    what: put-if
    via: 1
  - at_ms: 24506
    item: 0
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 24531
    item: 9
    what: query
    via: 0
    must_succeed: true
  - at_ms: 24553
    item: 18
    what: query
    via: 1
  - at_ms: 24589
    item: 41
    what: eventual-get
    via: 1
  - at_ms: 24615
    item: 27
    what: put-if
    via: 2
    must_succeed: true
  - at_ms: 24627
    item: 30
    what: put-if
    via: 0
    must_succeed: true
  - at_ms: 24657
    item: 29
    what: eventual-get
    via: 1
  - at_ms: 24663
    item: 41
    what: get
    via: 3
    must_succeed: true
  - at_ms: 24682
    item: 36
    what: query
    via: 1
  - at_ms: 24720
    item: 45
    what: get
    via: 2
    must_succeed: true
  - at_ms: 24746
    item: 44
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 24778
    item: 43
    what: eventual-get
    via: 2
    must_succeed: true
  - at_ms: 24787
    item: 35
    what: add
    via: 2
    must_succeed: true
  - at_ms: 24804
    item: 16
    what: get
    via: 3
    must_succeed: true
  - at_ms: 24842
    item: 0
    what: add
    via: 3
    must_succeed: true
  - at_ms: 24852
    item: 40
    what: add
    via: 0
    must_succeed: true
  - at_ms: 24874
    item: 0
    what: delete
    via: 2
    must_succeed: true
  - at_ms: 24881
    item: 20
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 24904
    item: 27
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 24940
    item: 26
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 24953
    item: 15
    what: get
    via: 0
    must_succeed: true
  - at_ms: 24976
    item: 38
    what: get
    via: 3
    must_succeed: true
  - at_ms: 25004
    item: 3
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 25024
    item: 21
    what: get
    via: 1
  - at_ms: 25058
    item: 43
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 25095
    item: 39
    what: query
    via: 3
    must_succeed: true
  - at_ms: 25100
    item: 27
    what: get
    via: 0
    must_succeed: true
  - at_ms: 25116
    item: 0
    what: eventual-get
    via: 1
  - at_ms: 25152
    item: 39
    what: query
    via: 2
    must_succeed: true
  - at_ms: 25171
    item: 5
    what: add
    via: 0
    must_succeed: true
  - at_ms: 25206
    item: 18
    what: get
    via: 0
    must_succeed: true
  - at_ms: 25213
    item: 35
    what: get
    via: 2
    must_succeed: true
  - at_ms: 25221
    item: 26
    what: eventual-query
    via: 1
  - at_ms: 25259
    item: 28
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 25283
    item: 39
    what: add
    via: 3
    must_succeed: true
  - at_ms: 25305
    item: 1
    what: eventual-query
    via: 1
  - at_ms: 25307
    item: 17
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 25320
    item: 47
    what: query
    via: 2
    must_succeed: true
  - at_ms: 25324
    item: 29
    what: get
    via: 0
    must_succeed: true
  - at_ms: 25348
    item: 27
    what: get
    via: 3
    must_succeed: true
  - at_ms: 25373
    item: 12
    what: get
    via: 0
    must_succeed: true
  - at_ms: 25377
    item: 22
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 25388
    item: 12
    what: put-if
    via: 2
    must_succeed: true
  - at_ms: 25416
    item: 9
    what: eventual-query
    via: 0
    must_succeed: true
  - at_ms: 25422
    item: 41
    what: get
    via: 1
  - at_ms: 25452
    item: 21
    what: eventual-query
    via: 0
    must_succeed: true
  - at_ms: 25465
    item: 18
    what: eventual-query
    via: 2
    must_succeed: true
  - at_ms: 25499
    item: 14
    what: eventual-query
    via: 0
    must_succeed: true
  - at_ms: 25526
    item: 31
    what: eventual-query
    via: 0
    must_succeed: true
  - at_ms: 25561
    item: 17
    what: get
    via: 1
  - at_ms: 25563
    item: 23
    what: query
    via: 3
    must_succeed: true
  - at_ms: 25581
    item: 9
    what: get
    via: 0
    must_succeed: true
  - at_ms: 25599
    item: 24
    what: eventual-query
    via: 1
  - at_ms: 25620
    item: 38
    what: query
    via: 2
    must_succeed: true
  - at_ms: 25647
    item: 31
    what: add
    via: 0
    must_succeed: true
  - at_ms: 25670
    item: 16
    what: put-if
    via: 3
    must_succeed: true
  - at_ms: 25688
    item: 39
    what: get
    via: 3
    must_succeed: true
  - at_ms: 25725
    item: 21
    what: query
    via: 3
    must_succeed: true
  - at_ms: 25756
    item: 33
    what: eventual-query
    via: 0
    must_succeed: true
  - at_ms: 25787
    item: 24
    what: get
    via: 2
    must_succeed: true
  - at_ms: 25807
    item: 7
    what: query
    via: 1
  - at_ms: 25834
    item: 20
    what: get
    via: 2
    must_succeed: true
  - at_ms: 25836
    item: 36
    what: get
    via: 1
  - at_ms: 25858
    item: 38
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 25896
    item: 9
    what: get
    via: 3
    must_succeed: true
  - at_ms: 25935
    item: 42
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 25972
    item: 28
    what: query
    via: 1
  - at_ms: 26002
    item: 18
    what: get
    via: 2
    must_succeed: true
  - at_ms: 26031
    item: 5
    what: add
    via: 3
    must_succeed: true
  - at_ms: 26031
    item: 29
    what: query
    via: 2
    must_succeed: true
  - at_ms: 26051
    item: 44
    what: eventual-get
    via: 1
  - at_ms: 26087
    item: 42
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 26088
    item: 38
    what: get
    via: 0
    must_succeed: true
  - at_ms: 26094
    item: 11
    what: add
    via: 0
    must_succeed: true
  - at_ms: 26112
    item: 32
    what: get
    via: 3
    must_succeed: true
  - at_ms: 26149
    item: 17
    what: eventual-query
    via: 2
    must_succeed: true
  - at_ms: 26188
    item: 34
    what: get
    via: 3
    must_succeed: true
  - at_ms: 26198
    item: 7
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 26226
    item: 3
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 26261
    item: 42
    what: eventual-query
    via: 0
    must_succeed: true
  - at_ms: 26261
    item: 40
    what: get
    via: 0
    must_succeed: true
  - at_ms: 26297
    item: 8
    what: get
    via: 1
  - at_ms: 26336
    item: 13
    what: get
    via: 2
    must_succeed: true
  - at_ms: 26351
    item: 7
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 26389
    item: 41
    what: get
    via: 0
    must_succeed: true
  - at_ms: 26399
    item: 35
    what: query
    via: 1
  - at_ms: 26416
    item: 36
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 26423
    item: 28
    what: add
    via: 3
    must_succeed: true
  - at_ms: 26442
    item: 17
    what: eventual-get
    via: 2
    must_succeed: true
  - at_ms: 26454
    item: 14
    what: get
    via: 1
  - at_ms: 26458
    item: 35
    what: get
    via: 0
    must_succeed: true
  - at_ms: 26491
    item: 25
    what: get
    via: 0
    must_succeed: true
  - at_ms: 26507
    item: 19
    what: query
    via: 3
    must_succeed: true
  - at_ms: 26535
    item: 19
    what: get
    via: 2
    must_succeed: true
  - at_ms: 26537
    item: 13
    what: add
    via: 3
    must_succeed: true
  - at_ms: 26568
    item: 46
    what: eventual-get
    via: 2
    must_succeed: true
  - at_ms: 26593
    item: 17
    what: get
    via: 0
    must_succeed: true
  - at_ms: 26629
    item: 6
    what: get
    via: 2
    must_succeed: true
  - at_ms: 26648
    item: 25
    what: get
    via: 3
    must_succeed: true
  - at_ms: 26665
    item: 9
    what: get
    via: 2
    must_succeed: true
  - at_ms: 26697
    item: 40
    what: eventual-get
    via: 2
    must_succeed: true
  - at_ms: 26709
    item: 5
    what: delete
    via: 2
    must_succeed: true
  - at_ms: 26729
    item: 41
    what: eventual-query
    via: 2
    must_succeed: true
  - at_ms: 26756
    item: 1
    what: get
    via: 2
    must_succeed: true
  - at_ms: 26764
    item: 44
    what: eventual-get
    via: 1
  - at_ms: 26796
    item: 29
    what: get
    via: 2
    must_succeed: true
  - at_ms: 26817
    item: 34
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 26829
    item: 13
    what: eventual-query
    via: 0
    must_succeed: true
  - at_ms: 26856
    item: 21
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 26895
    item: 0
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 26905
    item: 8
    what: eventual-get
    via: 2
    must_succeed: true
  - at_ms: 26915
    item: 8
    what: eventual-query
    via: 3
    must_succeed: true
  - at_ms: 26944
    item: 2
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 26972
    item: 22
    what: eventual-query
    via: 2
    must_succeed: true
  - at_ms: 26985
    item: 2
    what: eventual-query
    via: 1
  - at_ms: 26986
    item: 9
    what: get
    via: 0
    must_succeed: true
  - at_ms: 27024
    item: 6
    what: delete-if
    via: 1
  - at_ms: 27062
    item: 37
    what: eventual-get
    via: 1
  - at_ms: 27095
    item: 40
    what: get
    via: 2
    must_succeed: true
  - at_ms: 27128
    item: 39
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 27154
    item: 38
    what: query
    via: 3
    must_succeed: true
  - at_ms: 27166
    item: 38
    what: query
    via: 0
    must_succeed: true
  - at_ms: 27170
    item: 32
    what: get
    via: 0
    must_succeed: true
  - at_ms: 27201
    item: 33
    what: query
    via: 1
  - at_ms: 27215
    item: 4
    what: eventual-query
    via: 3
    must_succeed: true
  - at_ms: 27219
    item: 40
    what: get
    via: 3
    must_succeed: true
  - at_ms: 27227
    item: 19
    what: get
    via: 2
    must_succeed: true
  - at_ms: 27262
    item: 31
    what: get
    via: 2
    must_succeed: true
  - at_ms: 27271
    item: 10
    what: eventual-query
    via: 3
    must_succeed: true
  - at_ms: 27278
    item: 25
    what: eventual-get
    via: 1
  - at_ms: 27288
    item: 36
    what: eventual-query
    via: 3
    must_succeed: true
  - at_ms: 27318
    item: 28
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 27353
    item: 23
    what: get
    via: 3
    must_succeed: true
  - at_ms: 27366
    item: 2
    what: query
    via: 1
  - at_ms: 27376
    item: 47
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 27395
    item: 19
    what: put
    via: 3
    must_succeed: true
  - at_ms: 27397
    item: 25
    what: eventual-query
    via: 2
    must_succeed: true
  - at_ms: 27397
    item: 2
    what: delete-if
    via: 1
  - at_ms: 27425
    item: 6
    what: eventual-query
    via: 2
    must_succeed: true
  - at_ms: 27426
    item: 34
    what: query
    via: 0
    must_succeed: true
  - at_ms: 27437
    item: 2
    what: get
    via: 0
    must_succeed: true
  - at_ms: 27455
    item: 24
    what: eventual-get
    via: 2
    must_succeed: true
  - at_ms: 27477
    item: 43
    what: get
    via: 3
    must_succeed: true
  - at_ms: 27505
    item: 24
    what: get
    via: 3
    must_succeed: true
  - at_ms: 27521
    item: 27
    what: query
    via: 1
  - at_ms: 27558
    item: 42
    what: get
    via: 3
    must_succeed: true
  - at_ms: 27595
    item: 25
    what: get
    via: 0
    must_succeed: true
  - at_ms: 27600
    item: 22
    what: eventual-query
    via: 0
    must_succeed: true
  - at_ms: 27608
    item: 22
    what: get
    via: 2
    must_succeed: true
  - at_ms: 27623
    item: 22
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 27638
    item: 38
    what: eventual-get
    via: 2
    must_succeed: true
  - at_ms: 27646
    item: 3
    what: eventual-get
    via: 1
  - at_ms: 27656
    item: 21
    what: delete-if
    via: 2
    must_succeed: true
  - at_ms: 27689
    item: 32
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 27726
    item: 20
    what: put-if
    via: 0
    must_succeed: true
  - at_ms: 27765
    item: 20
    what: eventual-query
    via: 3
    must_succeed: true
  - at_ms: 27782
    item: 15
    what: eventual-get
    via: 3
    must_succeed: true
  - at_ms: 27792
    item: 33
    what: query
    via: 1
  - at_ms: 27820
    item: 44
    what: get
    via: 3
    must_succeed: true
  - at_ms: 27847
    item: 22
    what: get
    via: 0
    must_succeed: true
  - at_ms: 27855
    item: 44
    what: put-if
    via: 0
    must_succeed: true
  - at_ms: 27891
    item: 26
    what: eventual-query
    via: 1
  - at_ms: 27905
    item: 15
    what: eventual-query
    via: 1
  - at_ms: 27919
    item: 26
    what: eventual-get
    via: 0
    must_succeed: true
  - at_ms: 27919
    item: 29
    what: eventual-query
    via: 0
    must_succeed: true
  - at_ms: 27932
    item: 25
    what: get
    via: 3
    must_succeed: true
  - at_ms: 27947
    item: 44
    what: get
    via: 2
  - at_ms: 27974
    item: 41
    what: query
    via: 0
  - at_ms: 27987
    item: 12
    what: eventual-get
    via: 3
  - at_ms: 27999
    item: 40
    what: eventual-get
    via: 2
  - at_ms: 28026
    item: 18
    what: eventual-query
    via: 2
  - at_ms: 28047
    item: 42
    what: eventual-get
    via: 2
  - at_ms: 28076
    item: 41
    what: delete-if
    via: 2
  - at_ms: 28094
    item: 44
    what: eventual-get
    via: 3
  - at_ms: 28103
    item: 42
    what: get
    via: 0
  - at_ms: 28123
    item: 24
    what: eventual-get
    via: 2
  - at_ms: 28139
    item: 29
    what: eventual-get
    via: 0
  - at_ms: 28156
    item: 15
    what: put-if
    via: 1
  - at_ms: 28182
    item: 38
    what: eventual-get
    via: 3
  - at_ms: 28205
    item: 6
    what: get
    via: 3
  - at_ms: 28233
    item: 1
    what: get
    via: 3
  - at_ms: 28269
    item: 2
    what: eventual-query
    via: 3
  - at_ms: 28296
    item: 36
    what: get
    via: 0
  - at_ms: 28307
    item: 32
    what: query
    via: 0
  - at_ms: 28328
    item: 24
    what: query
    via: 0
  - at_ms: 28337
    item: 21
    what: eventual-get
    via: 0
  - at_ms: 28368
    item: 44
    what: add
    via: 0
  - at_ms: 28385
    item: 3
    what: delete-if
    via: 1
  - at_ms: 28420
    item: 21
    what: eventual-get
    via: 3
  - at_ms: 28421
    item: 5
    what: get
    via: 2
  - at_ms: 28426
    item: 45
    what: query
    via: 3
  - at_ms: 28454
    item: 36
    what: eventual-query
    via: 1
  - at_ms: 28457
    item: 14
    what: eventual-get
    via: 2
  - at_ms: 28495
    item: 13
    what: eventual-query
    via: 3
  - at_ms: 28523
    item: 8
    what: add
    via: 1
  - at_ms: 28530
    item: 34
    what: get
    via: 1
  - at_ms: 28568
    item: 7
    what: query
    via: 3
  - at_ms: 28589
    item: 13
    what: query
    via: 3
  - at_ms: 28602
    item: 36
    what: query
    via: 1
  - at_ms: 28637
    item: 8
    what: query
    via: 2
  - at_ms: 28648
    item: 32
    what: eventual-get
    via: 3
  - at_ms: 28654
    item: 11
    what: eventual-query
    via: 3
  - at_ms: 28692
    item: 40
    what: get
    via: 3
  - at_ms: 28727
    item: 27
    what: eventual-query
    via: 2
  - at_ms: 28747
    item: 12
    what: eventual-query
    via: 2
  - at_ms: 28758
    item: 21
    what: delete
    via: 3
  - at_ms: 28770
    item: 14
    what: add
    via: 2
  - at_ms: 28803
    item: 28
    what: query
    via: 2
  - at_ms: 28813
    item: 17
    what: eventual-query
    via: 0
  - at_ms: 28847
    item: 3
    what: delete
    via: 3
  - at_ms: 28873
    item: 12
    what: get
    via: 2
  - at_ms: 28887
    item: 35
    what: eventual-query
    via: 0
  - at_ms: 28889
    item: 4
    what: get
    via: 3
  - at_ms: 28922
    item: 10
    what: query
    via: 1
  - at_ms: 28924
    item: 24
    what: eventual-query
    via: 1
  - at_ms: 28931
    item: 6
    what: eventual-get
    via: 3
  - at_ms: 28936
    item: 17
    what: get
    via: 1
  - at_ms: 28948
    item: 41
    what: query
    via: 1
  - at_ms: 28951
    item: 15
    what: query
    via: 1
  - at_ms: 28951
    item: 25
    what: eventual-query
    via: 3
  - at_ms: 28969
    item: 20
    what: eventual-get
    via: 3
  - at_ms: 29006
    item: 32
    what: query
    via: 1
  - at_ms: 29040
    item: 4
    what: get
    via: 3
  - at_ms: 29055
    item: 25
    what: query
    via: 3
  - at_ms: 29083
    item: 31
    what: eventual-query
    via: 3
  - at_ms: 29115
    item: 11
    what: eventual-query
    via: 2
  - at_ms: 29130
    item: 34
    what: put-if
    via: 0
  - at_ms: 29161
    item: 20
    what: get
    via: 0
  - at_ms: 29179
    item: 14
    what: get
    via: 3
  - at_ms: 29214
    item: 19
    what: put-if
    via: 3
  - at_ms: 29244
    item: 3
    what: eventual-query
    via: 1
  - at_ms: 29258
    item: 23
    what: eventual-get
    via: 0
  - at_ms: 29276
    item: 36
    what: eventual-query
    via: 1
  - at_ms: 29291
    item: 45
    what: query
    via: 2
  - at_ms: 29327
    item: 10
    what: put
    via: 0
  - at_ms: 29334
    item: 8
    what: get
    via: 2
  - at_ms: 29363
    item: 13
    what: eventual-get
    via: 1
  - at_ms: 29380
    item: 20
    what: add
    via: 3
  - at_ms: 29381
    item: 0
    what: eventual-get
    via: 0
  - at_ms: 29403
    item: 43
    what: get
    via: 2
  - at_ms: 29436
    item: 40
    what: get
    via: 1
  - at_ms: 29475
    item: 16
    what: query
    via: 1
  - at_ms: 29498
    item: 27
    what: eventual-get
    via: 2
  - at_ms: 29531
    item: 2
    what: add
    via: 1
  - at_ms: 29542
    item: 14
    what: eventual-get
    via: 2
  - at_ms: 29554
    item: 12
    what: eventual-query
    via: 1
  - at_ms: 29585
    item: 47
    what: eventual-get
    via: 3
  - at_ms: 29591
    item: 2
    what: eventual-query
    via: 0
  - at_ms: 29617
    item: 17
    what: get
    via: 1
  - at_ms: 29618
    item: 30
    what: eventual-get
    via: 0
  - at_ms: 29642
    item: 3
    what: query
    via: 3
  - at_ms: 29657
    item: 39
    what: put-if
    via: 3
  - at_ms: 29665
    item: 11
    what: put
    via: 2
  - at_ms: 29693
    item: 19
    what: add
    via: 0
  - at_ms: 29705
    item: 47
    what: get
    via: 1
  - at_ms: 29715
    item: 5
    what: eventual-get
    via: 0
  - at_ms: 29741
    item: 10
    what: eventual-query
    via: 3
  - at_ms: 29772
    item: 32
    what: get
    via: 2
  - at_ms: 29792
    item: 35
    what: eventual-query
    via: 3
  - at_ms: 29822
    item: 29
    what: get
    via: 1
  - at_ms: 29830
    item: 41
    what: eventual-query
    via: 1
  - at_ms: 29830
    item: 19
    what: eventual-get
    via: 2
  - at_ms: 29853
    item: 20
    what: add
    via: 0
  - at_ms: 29860
    item: 47
    what: get
    via: 1
  - at_ms: 29879
    item: 25
    what: get
    via: 2
  - at_ms: 29900
    item: 6
    what: get
    via: 2
  - at_ms: 29900
    item: 34
    what: get
    via: 0
  - at_ms: 29916
    item: 43
    what: eventual-query
    via: 3
  - at_ms: 29952
    item: 0
    what: query
    via: 2
  - at_ms: 29954
    item: 43
    what: get
    via: 2
  - at_ms: 29957
    item: 1
    what: put-if
    via: 3
  - at_ms: 29968
    item: 44
    what: query
    via: 3
