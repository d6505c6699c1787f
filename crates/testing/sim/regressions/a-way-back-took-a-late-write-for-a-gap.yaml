scenario: copy
seed: 14
cluster:
  nodes: 2
  spares: 0
  zones: 1
  replication: 1
  partitions: 8
  durability: fsync
  hints_bytes_max: 16777216
  siblings_max: 60
  collect_every_ms: 3000
  looks_every_ms: 0
network:
  latency_us: 731
  jitter_us: 1878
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
  items: 4
  requests: []
consumer:
  story: copy
  stop_ms: 6000
  old_is_aws: true
  new_is_aws: false
  lost_writes: 0
  has_long_shards: true
