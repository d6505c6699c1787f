//! Reads parts, and keeps track of those that are missing or damaged.
//!
//! A read has two results. The outer one fails if the store does not answer, which says nothing about the object.

use std::collections::HashMap;

use bytes::Bytes;

use crate::{
    Repository,
    error::Result,
    format::{
        Corruption,
        manifest::Manifest,
        names,
        part::{Digests, Index, Part, Values, check_size},
    },
    repository::optional,
    tasks::compute,
};

/// What a listing shows of the parts, without reading them.
pub(crate) struct Inventory {
    /// The sizes of all values, indexes and damage marks.
    pub objects: HashMap<String, u64>,
}

impl Inventory {
    pub fn is_marked(&self, object: &str) -> bool {
        self.objects.contains_key(&names::mark(object))
    }

    /// What is known to be wrong with a part.
    pub fn problem(&self, part: &Part) -> Option<String> {
        part.objects().into_iter().find_map(|(object, expected)| {
            let corruption = match self.objects.get(&object) {
                None => Corruption::Missing,
                Some(_) if self.is_marked(&object) => Corruption::Checksum,
                Some(found) => check_size(*found, expected).err()?,
            };
            Some(format!("{object} {corruption}"))
        })
    }

    pub fn first_problem(&self, manifest: &Manifest) -> Option<String> {
        manifest.parts().into_iter().find_map(|part| self.problem(part))
    }
}

impl Repository {
    /// List the manifests first. Otherwise a backup that finishes in between seems to lack parts.
    pub(crate) async fn inventory(&self) -> Result<Inventory> {
        let mut listed = self.location.list(names::PARTS).await?;
        listed.extend(self.location.list(names::DAMAGED).await?);
        listed.retain(|object| names::part_of(&object.name).is_some());
        Ok(Inventory { objects: listed.into_iter().map(|object| (object.name, object.bytes)).collect() })
    }

    pub(crate) async fn read_values(&self, part: &Part) -> Result<Result<Values, Corruption>> {
        let content = self.get(&names::values(&part.name)).await?;
        Ok(unpack(part, content, Part::unpack_values).await)
    }

    pub(crate) async fn read_index(&self, part: &Part) -> Result<Result<Index, Corruption>> {
        let content = self.get(&names::index(&part.name)).await?;
        Ok(unpack(part, content, Part::unpack_index).await)
    }

    pub(crate) async fn read_digests(&self, part: &Part) -> Result<Result<Digests, Corruption>> {
        let content = self.get_range(&names::index(&part.name), 0..part.digests.bytes).await?;
        Ok(unpack(part, content, Part::unpack_digests).await)
    }

    /// Records damage that a listing does not show. Returns whether later commands will know of the corruption.
    pub(crate) async fn mark(&self, object: &str, corruption: Corruption) -> bool {
        if matches!(corruption, Corruption::Missing | Corruption::Size { .. }) {
            return true;
        }
        let note = format!("{object} {corruption}\n");
        optional(self.put(&names::mark(object), note.into())).await.is_some()
    }
}

async fn unpack<T: Send + 'static>(
    part: &Part,
    content: Option<Bytes>,
    decode: fn(&Part, &[u8]) -> Result<T, Corruption>,
) -> Result<T, Corruption> {
    let part = part.clone();
    let content = content.ok_or(Corruption::Missing)?;
    compute(move || decode(&part, &content)).await
}
