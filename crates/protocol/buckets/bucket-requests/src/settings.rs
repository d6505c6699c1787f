//! Limits and timeouts of requests.

use dynamo_quorum::Durability;
use dynamo_wire::v1::ErrorCode;

use crate::Refused;

/// The delay of hedged reads until enough reads were measured.
const HEDGE_DEFAULT_US: u64 = 20_000;
/// The shortest delay. Hedging sooner costs more reads than it saves time.
const HEDGE_MIN_US: u64 = 1_000;

/// Limits and timeouts of requests. The default is that of a node's configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    /// The longest key.
    pub key_bytes: usize,
    /// The largest value.
    pub value_bytes: usize,
    /// The most entries of a set or a map.
    pub entries_max: usize,
    /// The most unfinished requests. Further ones are refused as overload.
    pub in_flight: usize,
    /// The time for a whole request.
    pub deadline_us: u64,
    /// The time for one replica, before another one is asked too.
    pub replica_us: u64,
    /// The time for the first replicas of a read, before one more is asked. `None`: the observed 95th percentile.
    pub hedge_us: Option<u64>,
    /// A request that takes this long is reported as slow.
    pub slow_us: u64,
    /// What an acknowledgement promises (§6.1).
    pub durability: Durability,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            key_bytes: 2 << 10,
            value_bytes: 1 << 20,
            entries_max: 1000,
            in_flight: 20_000,
            deadline_us: 5_000_000,
            replica_us: 500_000,
            hedge_us: None,
            slow_us: 250_000,
            durability: Durability::AllDurable,
        }
    }
}

impl Settings {
    /// Refuses a key that is empty or too long.
    #[inline]
    pub fn check_key(&self, key: &[u8]) -> Result<(), Refused> {
        let limit = self.key_bytes;
        let what = match key.len() {
            0 => "the key is empty".to_owned(),
            bytes if bytes > limit => format!("the key has {bytes} bytes"),
            _ => return Ok(()),
        };
        let message = format!("{what}: keys have 1 to {limit} bytes; nothing was read or written");
        Err(Refused::new(ErrorCode::InvalidArgument, message))
    }

    /// Refuses a value that is too long.
    #[inline]
    pub fn check_value(&self, bytes: usize) -> Result<(), Refused> {
        let limit = self.value_bytes;
        if bytes <= limit {
            return Ok(());
        }
        let message = format!(
            "the value has {bytes} bytes, the limit is {limit} (limits.value_bytes): nothing was written; split it, or \
             store it elsewhere and keep a reference here"
        );
        Err(Refused::new(ErrorCode::InvalidArgument, message))
    }

    /// Whether a write with this `sync` is on stable storage when the store is done (§6.1).
    pub(crate) fn is_durable(&self, sync: bool) -> bool {
        match self.durability {
            Durability::AllDurable => true,
            Durability::OneDurable => sync,
            Durability::Buffered => false,
        }
    }

    pub(crate) fn hedge_after_us(&self, p95_us: Option<u64>) -> u64 {
        self.hedge_us.or(p95_us.map(|us| us.max(HEDGE_MIN_US))).unwrap_or(HEDGE_DEFAULT_US)
    }
}
