//! The reasons that a replicator logs when it begins a generation or has drained its links. The simulator looks for
//! them in the log, to count these branches.

/// A partition of this region was rolled back.
pub const OLDER_DISKS: &str = "a partition has gone back to older disks";
/// This region's time was corrected to an earlier one.
pub const CLOCK_WENT_BACK: &str = "this region's clock has gone back";
/// Another region shows that this one was rolled back.
pub const REPORT_FORGOTTEN: &str = "another region holds a report that this one has forgotten";
/// Another region was rolled back.
pub const WRITES_FORGOTTEN: &str = "another region has forgotten what this one has sent";
/// A log has dropped the cursor of a link.
pub const WRITES_DROPPED: &str = "a log has dropped writes that another region lacks";
/// This region leaves, and has drained its links.
pub const DRAINED: &str = "the other regions have all writes of this one";
