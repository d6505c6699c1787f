//! The grammar of update expressions.
//!
//! ```text
//! update   (SET path "=" formula, ... | REMOVE path, ... | ADD path :value, ... | DELETE path :value, ...)+
//! formula  term | term "+" term | term "-" term
//! term     path | :value | if_not_exists "(" path "," term ")" | list_append "(" term "," term ")" | "(" formula ")"
//! ```

use super::{
    parser::{Parser, check_is_path, check_operand_count, check_type, wrong_function},
    update::{Action, Term, Update},
};
use crate::{
    error::{Result, ensure},
    value::Type,
};

impl Parser<'_, '_> {
    pub fn update(&mut self) -> Result<Update> {
        let mut actions = Vec::new();
        let mut seen = Vec::new();
        while actions.is_empty() || !self.token.is_empty() {
            let section = ["SET", "REMOVE", "ADD", "DELETE"].into_iter().find(|section| self.accept(section));
            let section = section.ok_or_else(|| self.syntax_error())?;
            let is_new = !seen.contains(&section);
            ensure!(is_new, "The \"{section}\" section can only be used once in an update expression;");
            seen.push(section);
            actions.push((self.path()?, self.action(section)?));
            while self.accept(",") {
                actions.push((self.path()?, self.action(section)?));
            }
        }
        Update::new(actions)
    }

    /// Reads what follows a path in this section.
    fn action(&mut self, section: &str) -> Result<Action> {
        match section {
            "SET" => {
                self.expect("=")?;
                self.formula().map(Action::Set)
            }
            "REMOVE" => Ok(Action::Remove),
            _ => {
                let literal = self.literal()?;
                let adds = section == "ADD";
                check_type(section, literal.kind, literal.kind.is_set() || (adds && literal.kind == Type::Number))?;
                Ok(if adds { Action::Add(literal) } else { Action::Delete(literal) })
            }
        }
    }

    fn formula(&mut self) -> Result<Vec<Term>> {
        let left = self.term()?;
        let operator = match self.token {
            "+" => Term::Plus,
            "-" => Term::Minus,
            _ => return Ok(left),
        };
        let name = self.advance();
        let right = self.term()?;
        self.call(name, operator, vec![left, right])
    }

    fn term(&mut self) -> Result<Vec<Term>> {
        if self.token == "(" {
            self.open()?;
            let formula = self.formula()?;
            self.close().map(|()| formula)
        } else if self.is_at_function() {
            self.function()
        } else if self.is_at_literal() {
            Ok(vec![Term::Literal(self.literal()?)])
        } else {
            Ok(vec![Term::Path(self.path()?)])
        }
    }

    fn function(&mut self) -> Result<Vec<Term>> {
        let name = self.advance();
        let function = match name {
            "if_not_exists" => Term::IfNotExists,
            "list_append" => Term::ListAppend,
            _ => return Err(wrong_function(name)),
        };
        self.open()?;
        let mut operands = vec![self.term()?];
        while self.accept(",") {
            operands.push(self.term()?);
        }
        self.close()?;
        self.call(name, function, operands)
    }

    fn call(&mut self, name: &str, function: Term, operands: Vec<Vec<Term>>) -> Result<Vec<Term>> {
        self.budget.count_operator()?;
        checked_call(name, function, operands)
    }
}

/// The formula that applies a function or an operator.
pub(crate) fn checked_call(name: &str, function: Term, operands: Vec<Vec<Term>>) -> Result<Vec<Term>> {
    check_operand_count(name, operands.len(), 2)?;
    if matches!(function, Term::IfNotExists) {
        check_is_path(name, matches!(operands[0][..], [Term::Path(_)]))?;
    } else {
        let expected = if matches!(function, Term::ListAppend) { Type::List } else { Type::Number };
        for operand in &operands {
            if let [Term::Literal(literal)] = &operand[..] {
                check_type(name, literal.kind, literal.kind == expected)?;
            }
        }
    }
    Ok(operands.into_iter().flatten().chain([function]).collect())
}
