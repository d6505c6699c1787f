//! The grammar of statements.
//!
//! ```text
//! statement  select | EXISTS "(" select ")" | INSERT INTO table VALUE value | DELETE FROM table where? returning?
//!            | UPDATE table action+ where? returning? | FROM table where? action+ returning?
//! select     SELECT ("*" | path, ...) FROM table ("." index)? where? (ORDER BY name (ASC | DESC)?, ...)?
//! action     SET path "=" (formula | (set_add | set_delete) "(" path "," value ")"), ... | REMOVE path
//! formula    term | term "+" term | term "-" term
//! term       path | value | (list_append | if_not_exists) "(" term "," term ")" | "(" formula ")"
//! returning  RETURNING (ALL | MODIFIED) (OLD | NEW) "*"
//! ```

use super::{Columns, OrderTerm, Statement, Verb, parser::Parser, tokens::TokenKind};
use crate::{
    error::{Result, ensure, refuse},
    expression::{Action, Condition, Operand, Operator, Path, Step, Term, Update, checked_call},
    program::ReturnValues,
    value::{Document, Literal, Type},
};

const NO_ALIASES: &str = "Aliasing is not supported";
const ON_INDEX: &str = "This operation is not supported on an index";
/// In other dialects, one of these or the end follows the alias of a table.
const AFTER_ALIAS: [&str; 8] = ["WHERE", "ORDER", "SET", "REMOVE", "RETURNING", "VALUE", ")", ";"];

/// The words with which a statement could go on.
fn continuations(statement: &Statement) -> &'static str {
    let has_where = !statement.condition.0.is_empty();
    match &statement.verb {
        Verb::Select { order, .. } if !order.is_empty() => "ASC, DESC or the end",
        Verb::Select { .. } if has_where => "AND, OR, ORDER BY or the end",
        Verb::Select { .. } => "WHERE or the end",
        Verb::Insert(_) | Verb::Exists => "the end",
        _ if statement.returning != ReturnValues::None => "the end",
        _ if has_where => "AND, OR, RETURNING or the end",
        _ => "WHERE",
    }
}

impl Parser<'_> {
    pub fn whole_statement(&mut self) -> Result<Statement> {
        let statement = self.statement()?;
        let has_semicolon = self.accept(";");
        match self.token().kind {
            TokenKind::End => self.check_parameters_are_used().map(|()| statement),
            _ if has_semicolon => Err(self.malformed("Unexpected token after semicolon. (Only one query is allowed.)")),
            _ => Err(self.expected("Unexpected token after expression", continuations(&statement))),
        }
    }

    fn statement(&mut self) -> Result<Statement> {
        if self.token().is("SELECT") {
            self.select()
        } else if self.accept("EXISTS") {
            let select = self.enclosed(Self::select)?;
            ensure!(select.index.is_none(), "{ON_INDEX}");
            Ok(Statement { verb: Verb::Exists, ..select })
        } else if self.accept("INSERT") {
            self.insert()
        } else if self.accept("UPDATE") {
            let table = self.written_table()?;
            let update = self.update()?;
            let condition = self.where_clause()?;
            Ok(Statement { table, index: None, condition, verb: Verb::Update(update), returning: self.returning()? })
        } else if self.accept("FROM") {
            let table = self.written_table()?;
            let condition = self.where_clause()?;
            let update = self.update()?;
            Ok(Statement { table, index: None, condition, verb: Verb::Update(update), returning: self.returning()? })
        } else if self.accept("DELETE") {
            self.delete()
        } else {
            Err(self.expected("Expected data manipulation", "SELECT, INSERT, UPDATE or DELETE"))
        }
    }

    fn select(&mut self) -> Result<Statement> {
        self.expect("SELECT")?;
        let columns = if self.accept("*") { None } else { Some(Columns::new(self.list(Self::column)?)) };
        self.expect("FROM")?;
        let (table, index) = self.source()?;
        let mut condition = self.where_clause()?;
        // In a read, `IN` with one value names a key as `=` does.
        for step in &mut condition.0 {
            if let Step::Test { operator: operator @ Operator::In, operands } = step
                && operands.len() == 2
            {
                *operator = Operator::Equal;
            }
        }

        let mut order = Vec::new();
        if self.accept("ORDER") {
            self.expect("BY")?;
            order = self.list(Self::order_term)?;
            ensure!(!condition.0.is_empty(), "Must have WHERE clause in the statement when using ORDER BY clause.");
        }
        Ok(Statement { table, index, condition, verb: Verb::Select { columns, order }, returning: ReturnValues::None })
    }

    fn column(&mut self) -> Result<Path> {
        ensure!(self.function_name().is_none(), "Unexpected path component {}", self.location_of(self.token()));
        if self.token().is("FROM") {
            return Err(self.malformed(
                "Expected identifier or an expression but found unexpected keyword 'from' in a select list.",
            ));
        }
        let path = self.path()?;
        self.check_no_alias()?;
        Ok(path)
    }

    fn check_no_alias(&self) -> Result<()> {
        if self.token().is("AS") { Err(self.fault_at(self.token(), NO_ALIASES)) } else { Ok(()) }
    }

    /// A table, and one of its indexes.
    fn source(&mut self) -> Result<(String, Option<String>)> {
        let table = self.name()?;
        let index = if self.accept(".") { Some(self.component()?) } else { None };
        ensure!(!self.token().is("."), "A path may contain at most 2 components in the FROM clause");

        let is_clause = ["LIMIT", "VALUE", "VALUES"].iter().any(|word| self.token().is(word));
        // Any other name is more likely a misspelt keyword, for which the caller has the better message.
        let next = self.token_ahead(1);
        let may_follow_alias = next.kind == TokenKind::End || AFTER_ALIAS.iter().any(|word| next.is(word));
        if !is_clause && self.is_at_name() && may_follow_alias {
            return Err(self.fault_at(self.token(), NO_ALIASES));
        }
        self.check_no_alias()?;
        Ok((table, index))
    }

    /// The table of a write, which can't be an index.
    fn written_table(&mut self) -> Result<String> {
        self.check_at_name()?;
        let (table, index) = self.source()?;
        ensure!(index.is_none(), "{ON_INDEX}");
        Ok(table)
    }

    fn check_at_name(&self) -> Result<()> {
        if self.is_at_name() { Ok(()) } else { Err(self.malformed("Expected identifier for simple path")) }
    }

    fn order_term(&mut self) -> Result<OrderTerm> {
        let location = self.location_of(self.token());
        let path = self.path()?;
        ensure!(path.0.len() == 1, "Argument to ORDER BY must be of type VariableReference. Type: PATH {location}");
        let is_descending = !self.accept("ASC") && self.accept("DESC");
        // No key is null.
        if self.accept("NULLS") && !self.accept("FIRST") {
            self.expect("LAST")?;
        }
        Ok(OrderTerm { attribute: path.attribute().to_vec().into(), is_descending })
    }

    fn insert(&mut self) -> Result<Statement> {
        if !self.accept("INTO") {
            return Err(self.expected("Unexpected keyword", "INTO"));
        }
        let table = self.written_table()?;
        self.expect("VALUE")?;
        let item = self.literal(0)?;
        ensure!(item.kind == Type::Map, "Unsupported operation: the VALUE of an INSERT must be a map of attributes");
        // A map's payload is a document without its first byte.
        let verb = Verb::Insert(Document::finish([&Document::begin(1), &item.payload[..]].concat())?);
        Ok(Statement { table, index: None, condition: Condition::default(), verb, returning: ReturnValues::None })
    }

    fn delete(&mut self) -> Result<Statement> {
        if !self.accept("FROM") {
            return Err(self.malformed("Expected FROM after DELETE"));
        }
        let table = self.written_table()?;
        let condition = self.where_clause()?;
        let returning = self.returning()?;
        let clause = match returning {
            ReturnValues::None | ReturnValues::AllOld => {
                return Ok(Statement { table, index: None, condition, verb: Verb::Delete, returning });
            }
            ReturnValues::AllNew => "ALL NEW",
            ReturnValues::UpdatedOld => "MODIFIED OLD",
            ReturnValues::UpdatedNew => "MODIFIED NEW",
        };
        refuse!(
            "Invalid returning clause: RETURNING {clause} *. Only RETURNING ALL OLD * is allowed in DELETE statements."
        );
    }

    fn returning(&mut self) -> Result<ReturnValues> {
        if !self.accept("RETURNING") {
            return Ok(ReturnValues::None);
        }
        let first = self.token();
        let words = [self.advance(), self.advance(), self.advance()].map(|token| token.text.to_ascii_uppercase());
        match words.each_ref().map(String::as_str) {
            ["ALL", "OLD", "*"] => Ok(ReturnValues::AllOld),
            ["ALL", "NEW", "*"] => Ok(ReturnValues::AllNew),
            ["MODIFIED", "OLD", "*"] => Ok(ReturnValues::UpdatedOld),
            ["MODIFIED", "NEW", "*"] => Ok(ReturnValues::UpdatedNew),
            _ => Err(self.malformed_at(first, "Expected ( MODIFIED | ALL ) ( NEW | OLD ) * after RETURNING")),
        }
    }

    fn update(&mut self) -> Result<Update> {
        let mut actions = Vec::new();
        loop {
            if self.accept("SET") {
                actions.extend(self.list(Self::assignment)?);
            } else if self.accept("REMOVE") {
                self.check_at_name()?;
                actions.push((self.path()?, Action::Remove));
            } else if actions.is_empty() {
                return Err(self.expected("Expected data manipulation", "SET or REMOVE"));
            } else {
                return Update::new(actions);
            }
        }
    }

    fn assignment(&mut self) -> Result<(Path, Action)> {
        self.check_at_name()?;
        let path = self.path()?;
        self.expect("=")?;
        let action = match self.function_name().as_deref() {
            Some("set_add") => Action::Add(self.members_for(&path)?),
            Some("set_delete") => Action::Delete(self.members_for(&path)?),
            _ => Action::Set(self.formula()?),
        };
        Ok((path, action))
    }

    /// Takes a call of `set_add` or `set_delete`, and returns its set.
    fn members_for(&mut self, path: &Path) -> Result<Literal> {
        let function = self.token();
        let first = self.token_ahead(2);
        let name = function.text.to_ascii_uppercase();
        let location = self.location_of(function);
        let operands = self.arguments()?;
        let [set, members] = &operands[..] else { refuse!("{name} must have exactly two arguments {location}") };
        let is_same = matches!(set, Operand::Path(other) if other == path);
        ensure!(is_same, "The first argument to {name} must equal the assignment value {location}");
        match members {
            Operand::Literal(members) if members.kind.is_set() => Ok(members.clone()),
            _ => refuse!("The second argument to {name} must be a value with type SET {}", self.location_of(first)),
        }
    }

    fn formula(&mut self) -> Result<Vec<Term>> {
        let left = self.term()?;
        let operator = match self.token().text {
            "+" => Term::Plus,
            "-" => Term::Minus,
            _ => return Ok(left),
        };
        self.budget.count_operator()?;
        let sign = self.advance();
        let right = self.term()?;
        checked_call(sign.text, operator, vec![left, right])
    }

    fn term(&mut self) -> Result<Vec<Term>> {
        let (name, function) = match self.function_name().as_deref() {
            Some("list_append") => ("list_append", Term::ListAppend),
            Some("if_not_exists") => ("if_not_exists", Term::IfNotExists),
            Some(name) => return Err(self.unknown_function(name)),
            None if self.token().is("(") => return self.enclosed(Self::formula),
            None if self.is_at_name() => return Ok(vec![Term::Path(self.path()?)]),
            None => return Ok(vec![Term::Literal(self.literal(1)?)]),
        };
        self.advance();
        self.budget.count_operator()?;
        checked_call(name, function, self.enclosed(|parser| parser.list(Self::term))?)
    }
}
