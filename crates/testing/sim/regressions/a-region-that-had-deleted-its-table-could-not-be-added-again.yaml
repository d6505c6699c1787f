scenario: region-disasters
seed: 56426682352161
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
  latency_us: 409
  jitter_us: 111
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
faults: []
table:
  items: 48
  requests: []
regions:
  others:
  - scenario: ''
    seed: 337901659062817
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
      latency_us: 207
      jitter_us: 146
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
    faults: []
    table:
      items: 16
      requests: []
    regions:
      delay_ms: 0
  delay_ms: 150
  has_runbook: true
  acts:
  - at_ms: 8000
    region: 0
    what: create
    about: 0
  - at_ms: 8500
    region: 0
    what: add
    about: 1
  - at_ms: 10916
    region: 0
    what: cut
    about: 1
  - at_ms: 12660
    region: 1
    what: force
    about: 0
  - at_ms: 28092
    region: 1
    what: delete-table
    about: 0
