//! Keeps the files that a program creates from other users. They have items in the clear, or secrets.
//!
//! One mask covers all of them, also those that a library creates. A folder's default ACL overrides the mask, so a user
//! can still share a folder on purpose.

use std::{
    env,
    fs::{self, Permissions},
    io,
    os::unix::fs::PermissionsExt,
    path::Path,
};

use rustix::{fs::Mode, process::umask};

/// The permissions that no file gets. In a pod the group stays: it is the pod's `fsGroup`, by which pods with other
/// user ids reach the volume.
fn withheld() -> Mode {
    if env::var_os("KUBERNETES_SERVICE_HOST").is_some() { Mode::RWXO } else { Mode::RWXG | Mode::RWXO }
}

/// Makes all files and folders private that this process creates from now on. Call it before any thread starts.
pub fn create_files_privately() {
    // The only way to read the mask is to replace it.
    let inherited = umask(withheld());
    umask(inherited | withheld());
}

/// Makes a folder private that an earlier release has created. Call it only for a folder whose name is ours: one that
/// the user has named may be shared with other programs.
///
/// # Errors
/// The folder exists, is open to others, and its permissions can't be changed.
pub fn close_folder(path: &Path) -> io::Result<()> {
    let mode = match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        metadata => metadata?.permissions().mode(),
    };
    #[allow(clippy::useless_conversion, reason = "a mode has 16 bits on some systems")]
    let closed = mode & !u32::from(withheld().bits());
    if closed == mode { Ok(()) } else { fs::set_permissions(path, Permissions::from_mode(closed)) }
}
