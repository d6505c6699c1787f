//! Fingerprints of what a node knows. They are FNV-1a, which is the same on every build.

/// A fingerprint of the bytes so far.
#[derive(Debug)]
pub struct Fingerprint(u64);

impl Default for Fingerprint {
    fn default() -> Self {
        Self(0xcbf2_9ce4_8422_2325)
    }
}

impl Fingerprint {
    /// Adds bytes.
    pub fn eat(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
        }
    }

    /// The fingerprint as a number.
    pub fn name(self) -> u64 {
        self.0
    }

    /// The fingerprint in a form that can be summed up. Similar numbers have similar FNV-1a values, whose differences
    /// would cancel out in a sum. (This is the last step of MurmurHash3.)
    pub fn summand(self) -> u64 {
        let mixed = (self.0 ^ (self.0 >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
        let mixed = (mixed ^ (mixed >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
        mixed ^ (mixed >> 33)
    }
}
