scenario: overload-transactions
seed: 270106369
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
  latency_us: 748
  jitter_us: 1505
  zone_us: 0
buckets:
- last_write_wins: false
  r: null
  w: null
  strict: true
keys: 2
value_bytes: 16
run_ms: 20489
settle_ms: 150000
clients: []
faults:
- at_ms: 3000
  for_ms: 30000
  what: !disk-slow
    node: 0
    times: 120
- at_ms: 4221
  for_ms: 9320
  what: !overload
    percent: 120
    doors:
    - 0
    - 1
    - 2
- at_ms: 17000
  for_ms: 100
  what: !crash
    node: 1
    power: true
- at_ms: 17000
  for_ms: 100
  what: !crash
    node: 2
    power: true
- at_ms: 17000
  for_ms: 100
  what: !crash
    node: 0
    power: true
table:
  items: 16
  requests: []
calls:
- at_ms: 17675
  what: balance
  item: 6
  via: 2
- at_ms: 17679
  what: note
  item: 9
  via: 2
- at_ms: 17686
  what: transfer
  item: 4
  via: 0
- at_ms: 17799
  what: note
  item: 15
  via: 1
- at_ms: 17801
  what: balance
  item: 12
  via: 2
- at_ms: 17868
  what: note
  item: 13
  via: 2
- at_ms: 17932
  what: balance
  item: 3
  via: 2
- at_ms: 18043
  what: balance
  item: 10
  via: 2
- at_ms: 18046
  what: balance
  item: 12
  via: 1
- at_ms: 18049
  what: balance
  item: 1
  via: 2
- at_ms: 18050
  what: note
  item: 13
  via: 0
- at_ms: 18052
  what: transfer
  item: 7
  via: 1
- at_ms: 18056
  what: transfer
  item: 4
  via: 2
- at_ms: 18097
  what: audit
  item: 3
  via: 2
- at_ms: 18163
  what: transfer
  item: 15
  via: 0
- at_ms: 18234
  what: balance
  item: 11
  via: 1
- at_ms: 18234
  what: balance
  item: 15
  via: 0
- at_ms: 18237
  what: transfer
  item: 11
  via: 0
- at_ms: 18315
  what: transfer
  item: 10
  via: 0
- at_ms: 18419
  what: transfer
  item: 2
  via: 0
- at_ms: 18419
  what: note
  item: 2
  via: 0
- at_ms: 18420
  what: balance
  item: 4
  via: 1
- at_ms: 18460
  what: balance
  item: 8
  via: 0
- at_ms: 18462
  what: transfer
  item: 4
  via: 1
- at_ms: 18464
  what: balance
  item: 2
  via: 2
- at_ms: 18467
  what: note
  item: 12
  via: 1
- at_ms: 18471
  what: transfer
  item: 14
  via: 2
- at_ms: 18477
  what: transfer
  item: 11
  via: 1
- at_ms: 18480
  what: transfer
  item: 4
  via: 2
- at_ms: 18484
  what: transfer
  item: 5
  via: 0
- at_ms: 18487
  what: balance
  item: 2
  via: 1
- at_ms: 18488
  what: balance
  item: 0
  via: 0
- at_ms: 18489
  what: transfer
  item: 2
  via: 0
