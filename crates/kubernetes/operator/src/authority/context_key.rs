//! The key that seals contexts. It is created once and never replaced, because the contexts that clients hold would
//! become invalid.
//!
//! The nodes mount it from the Secret `<cluster>-secret`. A copy is in `<cluster>-ca`, so that either can restore the
//! other.

use dynamo_crd::names;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;

use super::{
    ca::Unusable,
    objects::{AuthorityError, DataObject, Objects},
    state::CONTEXT_KEY,
};
use crate::render;

/// Its entry in the Secret that nodes mount.
pub const ENTRY: &str = render::CONTEXT_KEY;
const BYTES: usize = 32;

/// Whether the key and its copy are both in place.
pub(super) async fn is_intact(objects: &Objects) -> Result<bool, AuthorityError> {
    let mounted: Option<Secret> = objects.get(&names::context_key(&objects.cluster)).await?;
    let copy: Option<Secret> = objects.get(&names::authority(&objects.cluster)).await?;
    let (Some(mounted), Some(copy)) = (mounted, copy) else { return Ok(false) };
    let mounted_key = mounted.data().remove(ENTRY);
    let copied_key = copy.data().remove(CONTEXT_KEY);
    let owned = objects.is_rightly_owned(&mounted) && objects.is_rightly_owned(&copy);
    Ok(owned && mounted_key == copied_key && mounted_key.is_some_and(|key| is_key(&key)))
}

/// Creates the key, or restores it from its copy. Returns whether the authority's own object was written.
pub(super) async fn ensure(objects: &Objects) -> Result<bool, AuthorityError> {
    let mounted_name = names::context_key(&objects.cluster);
    let copy_name = names::authority(&objects.cluster);
    let mounted: Option<Secret> = objects.get(&mounted_name).await?;
    let copy: Option<Secret> = objects.get(&copy_name).await?;
    let key_in = |secret: &Option<Secret>, entry: &str| {
        secret.as_ref().and_then(|secret| secret.data().remove(entry)).filter(|key| is_key(key))
    };
    let mounted_key = key_in(&mounted, ENTRY);
    let copied_key = key_in(&copy, CONTEXT_KEY);
    let version = |secret: &Option<Secret>| secret.as_ref().and_then(ResourceExt::resource_version);

    let wanted = match (&mounted_key, &copied_key) {
        (Some(key), _) | (None, Some(key)) => key.clone(),
        (None, None) => random_hex()?,
    };

    // Correcting an owner changes the Secret's version, so the rest waits for the next call.
    for found in [&mounted, &copy].into_iter().flatten() {
        if objects.correct_owners(found).await? {
            return Ok(true);
        }
    }

    // The copy is written first: once nodes use a key, it must be possible to restore that same key.
    let is_copied = copied_key.as_ref() == Some(&wanted);
    if !is_copied {
        let entries = [(CONTEXT_KEY.to_owned(), Some(wanted.clone()))].into();
        objects.put::<Secret>(&copy_name, version(&copy).as_deref(), entries).await?;
    }
    if mounted_key.as_ref() != Some(&wanted) {
        let entries = [(ENTRY.to_owned(), Some(wanted))].into();
        objects.put::<Secret>(&mounted_name, version(&mounted).as_deref(), entries).await?;
    }
    Ok(!is_copied)
}

/// A new random key, in hex.
pub(crate) fn random_hex() -> Result<String, Unusable> {
    let mut bytes = [0u8; BYTES];
    aws_lc_rs::rand::fill(&mut bytes).map_err(|_| Unusable("the random number generator failed".to_owned()))?;
    Ok(bytes.iter().map(|byte| format!("{byte:02x}")).collect())
}

pub(super) fn is_key(text: &str) -> bool {
    text.len() == 2 * BYTES && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}
