//! The access key that `dynamo local --tls` makes for its DynamoDB API, unless the user names other keys.

use std::{fs, io, os::unix::fs::symlink, path::Path};

use dynamo_files::{Readers, write_atomically};
use dynamo_terminal::failure::Failure;

use crate::layout::Layout;

/// Creates the key if there is none, and lets the commands that show the owner's certificate sign with it.
///
/// # Errors
/// The files can't be written.
pub fn provide(layout: &Layout) -> Result<(), Failure> {
    let file = layout.access_key_file();
    let write = || {
        if !file.exists() {
            fs::create_dir_all(layout.access_keys_dir())?;
            let secret = format!("{:032x}", rand::random::<u128>());
            let text = format!(
                "[default]\naws_access_key_id = owner\naws_secret_access_key = {secret}\nread = *\nwrite = *\n\
                 manage = *\n"
            );
            write_atomically(&file, text.as_bytes(), Readers::Owner)?;
        }
        // The link is relative, so that the directory can move.
        let target = file.strip_prefix(layout.dir()).expect("it is in the directory");
        match symlink(Path::new("..").join(target), layout.owner_credentials()) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            linked => linked,
        }
    };
    write().map_err(|error| Failure::file(format!("can't keep an access key in {}", file.display()), &error))
}

/// Lets those commands sign with the user's own key again. The generated one stays for a later start.
///
/// # Errors
/// The link can't be removed.
pub fn withdraw(layout: &Layout) -> Result<(), Failure> {
    let link = layout.owner_credentials();
    match fs::remove_file(&link) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(Failure::file(format!("can't remove {}", link.display()), &error))
        }
        _ => Ok(()),
    }
}
