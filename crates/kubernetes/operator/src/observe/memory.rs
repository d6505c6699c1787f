//! Checks whether a node's memory limit is enough for its settings.

use dynamo_crd::{DynamoClusterSpec, quantity};
use dynamo_operator_planner::MemoryShort;

const MIB: u64 = 1 << 20;
/// What a node needs under load beside its caches and memtables. Measured with release 0.1 and the smallest settings.
const BASE_BYTES: u64 = 96 * MIB;
/// One memtable takes writes, and up to three wait for the disk.
const MEMTABLES: u64 = 4;

/// The limit, and what it should be at least. `None`: there is no limit, or it is enough.
pub fn short(spec: &DynamoClusterSpec) -> Option<MemoryShort> {
    let limits = spec.resources.as_ref().and_then(|resources| resources.limits.as_ref())?;
    let limit_bytes = quantity::bytes(&limits.get("memory")?.0).ok()?;
    let configured_bytes = |key: &str| {
        let mib = spec.config.get(key).and_then(|value| value.parse::<u64>().ok()).filter(|mib| *mib > 0);
        mib.map(|mib| mib.saturating_mul(MIB))
    };
    // If a setting is missing or 0, the node chooses it as a fraction of the limit, within bounds
    // (docs/reference/CONFIGURATION.md).
    let setting = |key, divisor: u64, min_mib: u64, max_mib: u64| {
        configured_bytes(key).unwrap_or((limit_bytes / divisor).clamp(min_mib * MIB, max_mib * MIB))
    };

    let caches = setting("storage.cache_mib", 8, 16, 4096).saturating_add(setting("storage.records_mib", 8, 16, 4096));
    let memtables = setting("storage.memtable_mib", 64, 4, 64).saturating_mul(MEMTABLES);
    let requests = if spec.dynamodb.is_some() { setting("dynamodb.memory_mib", 4, 16, 4096) } else { 0 };
    // Only large requests use this budget, so it counts only if someone has set it.
    let large_requests = configured_bytes("limits.memory_mib").unwrap_or(0);
    let sum_bytes = [caches, memtables, requests, large_requests].into_iter().fold(BASE_BYTES, u64::saturating_add);
    let needed_bytes = sum_bytes.div_ceil(MIB) * MIB;
    (limit_bytes < needed_bytes).then_some(MemoryShort { limit_bytes, needed_bytes })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn of(limit: &str, config: Value) -> Option<u64> {
        let spec = json!({"resources": {"limits": {"memory": limit}}, "config": config});
        short(&serde_json::from_value(spec).unwrap()).map(|short| short.needed_bytes / MIB)
    }

    #[test]
    fn a_limit_below_what_the_settings_take_is_told_with_what_they_do() {
        assert_eq!(of("100Mi", json!({})), Some(144));
        assert_eq!(of("160Mi", json!({})), None);
        assert_eq!(of("2Gi", json!({})), None);
        assert_eq!(of("2Gi", json!({"storage.cache_mib": "4096"})), Some(96 + 4096 + 256 + 4 * 32));
        assert_eq!(of("2Gi", json!({"limits.memory_mib": "2048"})), Some(96 + 2 * 256 + 4 * 32 + 2048));
        assert_eq!(of("2Gi", json!({"storage.cache_mib": "0"})), None);
        assert_eq!(short(&DynamoClusterSpec::default()), None);
        let with_api = json!({"resources": {"limits": {"memory": "160Mi"}}, "dynamodb": {}});
        assert_eq!(short(&serde_json::from_value(with_api).unwrap()).unwrap().needed_bytes, (152 + 40) * MIB);
    }
}
