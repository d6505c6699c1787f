//! A cheap hash by which two nodes find out whether they know the same. It is FNV-1a, whose value is the same in every
//! build. It is not cryptographic.

const FNV_OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
const FNV_PRIME: u64 = 0x100_0000_01b3;

/// The hash of the bytes that were added so far.
#[derive(Debug)]
pub struct Fingerprint(u64);

impl Default for Fingerprint {
    fn default() -> Self {
        Self(FNV_OFFSET_BASIS)
    }
}

impl Fingerprint {
    /// Adds bytes.
    pub fn update(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(FNV_PRIME);
        }
    }

    /// The fingerprint as a number.
    pub fn finish(self) -> u64 {
        self.0
    }

    /// The fingerprint in a form that can be summed up. Similar numbers have similar FNV-1a values, whose differences
    /// would cancel out in a sum. (This is the last step of MurmurHash3.)
    pub fn finish_mixed(self) -> u64 {
        let mixed = (self.0 ^ (self.0 >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
        let mixed = (mixed ^ (mixed >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
        mixed ^ (mixed >> 33)
    }
}
