//! Writes the files for a new access key or role into a folder, and removes them. Each has a file of its own name.

use std::{fs, io, path::Path};

use dynamo_files::{Readers, write_atomically};

use crate::{EntryKind, Folder, POLICY_SUFFIX, check_file, sealing::hex};

/// The file that gets the sealing key when the first role is made.
const SEALING_FILE: &str = "sealing-keys";

/// What a new key or role gets.
pub struct NewEntry<'a> {
    /// Its name, and that of its file.
    pub name: &'a str,
    /// The settings of its section. Those with an empty value are left out.
    pub settings: Vec<(&'static str, String)>,
    /// The text of its policy.
    pub policy: Option<&'a str>,
}

/// What an application signs with. It has no `Debug`, so its secret can't get into a log.
pub struct NewKey {
    /// `AWS_ACCESS_KEY_ID`
    pub id: String,
    /// `AWS_SECRET_ACCESS_KEY`
    pub secret: String,
}

/// A folder of keys, for a cluster with this account.
pub struct Editor<'a> {
    /// It is created if it is missing.
    pub dir: &'a Path,
    /// The account that policies may name.
    pub account: &'a str,
}

fn random_hex<const BYTES: usize>() -> String {
    let mut bytes = [0; BYTES];
    aws_lc_rs::rand::fill(&mut bytes).expect("the system has a random source");
    hex(&bytes)
}

impl Editor<'_> {
    /// Makes an access key.
    ///
    /// # Errors
    /// The name is taken, a setting or the policy is not valid, or a file can't be written.
    pub fn add_key(&self, new: NewEntry<'_>) -> Result<NewKey, String> {
        let key = NewKey { id: format!("DK{}", random_hex::<9>().to_uppercase()), secret: random_hex::<32>() };
        let head = [("aws_access_key_id", &*key.id), ("aws_secret_access_key", &key.secret), ("name", new.name)];
        self.write_entry(&new, &self.text_of(&head, &new)?)?;
        Ok(key)
    }

    /// Makes a role, and a sealing key for its sessions if the folder has none.
    ///
    /// # Errors
    /// As for [`Editor::add_key`].
    pub fn add_role(&self, new: NewEntry<'_>) -> Result<(), String> {
        let text = self.text_of(&[("role", new.name), ("role_id", &random_hex::<8>())], &new)?;
        let folder = self.read();
        if folder.directory().role(new.name).is_some() {
            return Err(format!("{} has a role {} already", self.dir.display(), new.name));
        }
        if !folder.directory().entries().iter().any(|entry| matches!(entry.kind, EntryKind::SealingKeys(_))) {
            self.check_is_free(SEALING_FILE)?;
            self.write(SEALING_FILE, &format!("[sessions]\nsealing_key = {}\n", random_hex::<32>()))?;
        }
        self.write_entry(&new, &text)
    }

    /// Removes the file of a key or a role, and that of its policy unless another file names it.
    ///
    /// # Errors
    /// The folder has no file of this name with only that key or role.
    pub fn remove(&self, name: &str) -> Result<(), String> {
        let path = self.dir.join(name);
        let is_named = |kind: &EntryKind| match kind {
            EntryKind::Key(key, _) => key.caller.name().strip_prefix("key:") == Some(name),
            EntryKind::Role(role) => role.name == name,
            EntryKind::Issuer(_) | EntryKind::SealingKeys(_) => false,
        };
        if !self.read().entries_of(&path).is_some_and(|entries| entries.iter().all(|entry| is_named(&entry.kind))) {
            let dir = self.dir.display();
            return Err(format!("{dir} has no usable file with only the key or role {name}: edit its files by hand"));
        }
        let policy = format!("{name}{POLICY_SUFFIX}");
        let names_policy = |file: &Path| {
            fs::read(file).is_ok_and(|bytes| dynamo_text::decode(bytes).is_ok_and(|text| text.contains(&policy)))
        };
        let remove = || -> io::Result<()> {
            let had_policy = names_policy(&path);
            fs::remove_file(&path)?;
            if had_policy && !fs::read_dir(self.dir)?.flatten().any(|other| names_policy(&other.path())) {
                fs::remove_file(self.dir.join(&policy))?;
            }
            Ok(())
        };
        remove().map_err(|error| format!("{}: {error}", path.display()))
    }

    fn read(&self) -> Folder {
        let mut folder = Folder::new(self.dir.to_owned(), self.account);
        folder.reread();
        folder
    }

    fn check_is_free(&self, name: &str) -> Result<(), String> {
        let path = self.dir.join(name);
        if path.exists() { Err(format!("{} exists already", path.display())) } else { Ok(()) }
    }

    /// The text of the entry's file. A node's own parser has accepted it.
    fn text_of(&self, head: &[(&str, &str)], new: &NewEntry<'_>) -> Result<String, String> {
        let name = new.name;
        let is_file_name = name.starts_with(|first: char| first.is_ascii_alphanumeric())
            && name.chars().all(|sign| sign.is_ascii_alphanumeric() || "_-".contains(sign));
        if !is_file_name || name.len() > 64 || name == SEALING_FILE {
            return Err(format!("a name has up to 64 ASCII letters, digits, `_` and `-`, and is not {SEALING_FILE}"));
        }
        self.check_is_free(name)?;

        let policy_file = if new.policy.is_some() { format!("{name}{POLICY_SUFFIX}") } else { String::new() };
        let others = new.settings.iter().map(|(setting, value)| (*setting, value.as_str()));
        let mut lines = Vec::from_iter(head.iter().copied().chain(others).chain([("policy", policy_file.as_str())]));
        lines.retain(|(_, value)| !value.is_empty());
        if let Some((setting, _)) = lines.iter().find(|(_, value)| value.contains(['\n', '\r', '#', ';'])) {
            return Err(format!("{setting} can't have a line break, `#` or `;`"));
        }
        let text = format!(
            "[{name}]\n{}",
            String::from_iter(lines.iter().map(|(setting, value)| format!("{setting} = {value}\n")))
        );
        check_file(&text, new.policy.unwrap_or_default(), self.account).map(|()| text)
    }

    /// The policy comes first, so that a node never finds the entry without it.
    fn write_entry(&self, new: &NewEntry<'_>, text: &str) -> Result<(), String> {
        if let Some(policy) = new.policy {
            let file = format!("{}{POLICY_SUFFIX}", new.name);
            // A file with another text may be the policy of another entry.
            match fs::read(self.dir.join(&file)).map(dynamo_text::decode) {
                Ok(Ok(present)) if present == policy => {}
                _ => self.check_is_free(&file).and_then(|()| self.write(&file, policy))?,
            }
        }
        self.write(new.name, text)
    }

    fn write(&self, name: &str, text: &str) -> Result<(), String> {
        let path = self.dir.join(name);
        // A node skips a name that begins with a dot, and so never reads half of the file.
        let hidden = self.dir.join(format!(".{name}"));
        let write = || -> io::Result<()> {
            fs::create_dir_all(self.dir)?;
            write_atomically(&hidden, text.as_bytes(), Readers::Owner)?;
            fs::rename(&hidden, &path)?;
            dynamo_files::sync_name(&path)
        };
        write().map_err(|error| format!("{}: {error}", path.display()))
    }
}
