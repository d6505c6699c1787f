//! The API's words for the status of a table, of a global index and of a replica. Descriptions have them, and clients
//! compare them. They are text and no enum, because another server may report further ones.

/// It does not serve yet.
pub const CREATING: &str = "CREATING";
/// It serves, and no change is under way.
pub const ACTIVE: &str = "ACTIVE";
/// A change is under way.
pub const UPDATING: &str = "UPDATING";
/// Its deletion has begun.
pub const DELETING: &str = "DELETING";
/// Only of a replica: its region could not be added.
pub const CREATION_FAILED: &str = "CREATION_FAILED";
