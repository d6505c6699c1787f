//! A statement about one item: any write, or a `SELECT` in a batch or a transaction.

use super::StatementInput;
use crate::{
    Operation,
    api::Context,
    definition::Table,
    error::{Result, ensure, refuse},
    expression::{Condition, Operand, Operator, Path, Step},
    items::single::{Write, WriteKind},
    partiql::{Statement, Verb, keys},
    program::Written,
    schema::Schema,
    value::Document,
};

/// A statement, with the item that it is about.
pub(super) struct Single {
    /// The item of an `INSERT`, or else the key.
    pub subject: Document,
    pub statement: Statement,
}

impl Single {
    /// Finds the statement's item. Its key may still have other types than the table's.
    pub fn find(statement: Statement, schema: &Schema, operation: Operation) -> Result<Single> {
        let values = keys::key_values(&statement.condition, schema);
        let subject = match &statement.verb {
            Verb::Insert(item) => item.clone(),
            Verb::Select { .. } => {
                let is_exact = statement.index.is_none() && keys::is_only_about_key(&statement.condition, schema);
                match values {
                    Ok(Some(values)) if is_exact => keys::key_document(&values, schema)?,
                    _ => {
                        let operation = operation.name();
                        refuse!(
                            "Select statements within {operation} must specify the primary key in the where clause."
                        );
                    }
                }
            }
            Verb::Update(_) | Verb::Delete | Verb::Exists => {
                let Some(values) = values? else {
                    refuse!("Where clause does not contain a mandatory equality on all key attributes");
                };
                for (attribute, value) in schema.key_attributes().zip(&values) {
                    keys::check_scalar(attribute, value.kind)?;
                }
                keys::key_document(&values, schema)?
            }
        };
        Ok(Single { subject, statement })
    }

    /// Refuses a key with other types than the table's.
    pub fn check_types(&self, schema: &Schema) -> Result<()> {
        for attribute in schema.key_attributes() {
            let Some(value) = self.subject.root().get(&attribute.name) else { continue };
            ensure!(!self.is_insert() || value.kind == attribute.kind, "{}", keys::wrong_type(attribute));
            keys::check_type(attribute, value.kind)?;
        }
        Ok(())
    }

    pub fn is_insert(&self) -> bool {
        matches!(self.statement.verb, Verb::Insert(_))
    }

    /// What a `SELECT` returns of its item.
    pub fn show(&self, item: Document) -> Result<Document> {
        match &self.statement.verb {
            Verb::Select { columns: Some(columns), .. } => columns.apply(&item),
            _ => Ok(item),
        }
    }

    pub async fn write(self, context: &Context<'_>, table: &Table, input: &StatementInput) -> Result<Written> {
        let is_insert = self.is_insert();
        let Single { subject, statement } = self;
        let written = to_write(&subject, statement, &table.schema, input).run(context, table).await;
        written.map_err(|error| if is_insert { error.of_insert() } else { error })
    }
}

/// The write that a statement means. Its clause has the key's equalities, and so fails for a missing item.
pub(super) fn to_write<'a>(
    subject: &'a Document,
    statement: Statement,
    schema: &Schema,
    input: &StatementInput,
) -> Write<'a> {
    let wanted = input.returned(&statement);
    let Statement { verb, condition: Condition(mut steps), .. } = statement;
    let key = Operand::Path(Path::of_attribute(&schema.partition.name));
    let is_missing = Step::Test { operator: Operator::NotExists, operands: vec![key] };
    let kind = match verb {
        // An `INSERT` is a put that fails if the item exists.
        Verb::Insert(_) => {
            steps = vec![is_missing];
            WriteKind::Put
        }
        // Deleting a missing item succeeds, whatever the clause is.
        Verb::Delete => {
            steps.extend([is_missing, Step::Or]);
            WriteKind::Delete
        }
        Verb::Update(update) => WriteKind::Update(update),
        Verb::Exists | Verb::Select { .. } => WriteKind::Check,
    };
    Write { subject, kind, condition: Condition(steps), wanted }
}
