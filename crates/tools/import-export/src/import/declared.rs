//! What an import knows about a table's attributes before it reads a record. CSV and plain JSON need that: they do not
//! say which attributes are the key, and which strings are binary values.

use serde_json::Value;

use super::type_inference::unguarded;

/// An attribute or a column with its type, as in `amount:N`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TypedName {
    /// As the items spell it.
    pub name: String,
    /// One of [`TYPES`](super::TYPES). A key has `S`, `N` or `B`.
    pub kind: String,
}

impl TypedName {
    /// Does not check the type.
    pub fn new(name: &str, kind: &str) -> Self {
        Self { name: name.to_owned(), kind: kind.to_owned() }
    }
}

/// The attributes whose types a table declares.
#[derive(Clone)]
pub struct Declared {
    /// Those of the table's key come first.
    pub attributes: Vec<TypedName>,
    /// How many belong to the table's key. The others are keys of indexes.
    pub key_count: usize,
    /// The types that the user has given to columns.
    pub given_types: Vec<TypedName>,
    /// See [`Import::strips_apostrophes`](super::Import::strips_apostrophes).
    pub strips_apostrophes: bool,
}

impl Declared {
    /// From the key of a table that is yet to be created. `None` if there is no key.
    pub fn of_keys(keys: &[TypedName]) -> Option<Self> {
        if keys.is_empty() {
            return None;
        }
        Some(Self {
            attributes: keys.to_vec(),
            key_count: keys.len(),
            given_types: Vec::new(),
            strips_apostrophes: false,
        })
    }

    /// From the parameters of `CreateTable`.
    pub fn of_definition(definition: &str) -> Option<Self> {
        let definition: Value = definition.parse().ok()?;
        let keys = definition["KeySchema"].as_array()?;
        let name_and_type =
            |value: &Value| Some(TypedName::new(value["AttributeName"].as_str()?, value["AttributeType"].as_str()?));
        let mut attributes =
            Vec::from_iter(definition["AttributeDefinitions"].as_array()?.iter().filter_map(name_and_type));
        // `false` sorts first, so the attributes of the table's key move to the front.
        attributes.sort_by_key(|attribute| keys.iter().all(|key| key["AttributeName"] != attribute.name));
        Some(Self { attributes, key_count: keys.len(), given_types: Vec::new(), strips_apostrophes: false })
    }

    pub fn key_names(&self) -> impl Iterator<Item = &str> {
        self.attributes.iter().take(self.key_count).map(|key| key.name.as_str())
    }

    /// The names of the key, for a message.
    pub fn show_key(&self) -> String {
        Vec::from_iter(self.key_names().map(|key| format!("{key:?}"))).join(" and ")
    }

    /// A cell without its guard, if the user has asked to remove guards.
    pub fn text_of<'a>(&self, cell: &'a str) -> &'a str {
        if self.strips_apostrophes { unguarded(cell).unwrap_or(cell) } else { cell }
    }

    pub fn is_key(&self, attribute: &str) -> bool {
        self.key_names().any(|key| key == attribute)
    }

    /// The declared name that differs from `name` only in case. `name` itself if it is declared, or if there is none.
    pub fn spelling_of<'a>(&'a self, name: &'a str) -> &'a str {
        if self.type_of(name).is_some() {
            return name;
        }
        let similar = self.attributes.iter().find(|declared| declared.name.eq_ignore_ascii_case(name));
        similar.map_or(name, |declared| &declared.name)
    }

    /// The type that the user has given to a column. The last of several flags counts.
    pub fn given_type_of(&self, attribute: &str) -> Option<&str> {
        self.given_types.iter().rfind(|given| given.name == attribute).map(|given| given.kind.as_str())
    }

    /// The type that the table declares for an attribute.
    pub fn type_of(&self, attribute: &str) -> Option<&str> {
        self.attributes.iter().find(|declared| declared.name == attribute).map(|declared| declared.kind.as_str())
    }
}
