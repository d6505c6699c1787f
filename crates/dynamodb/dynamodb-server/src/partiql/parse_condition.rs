//! The grammar of a `WHERE` clause. It means what a condition expression with the same tests means.
//!
//! ```text
//! disjunction  conjunction (OR conjunction)*
//! conjunction  negation (AND negation)*
//! negation     NOT* ( "(" disjunction ")" | test )
//! test         predicate "(" operand, ... ")" | operand comparator operand | operand IS NOT? type
//!              | operand NOT? BETWEEN operand AND operand | operand NOT? IN "[" operand, ... "]"
//! operand      path | value | size "(" operand ")"
//! ```

use super::{parser::Parser, tokens::TokenKind};
use crate::{
    error::{Result, ensure},
    expression::{Condition, Operand, Operator, Step, check_operand_count, checked_test, predicate, size_of},
    value::{Literal, Type},
};

const COMPARATORS: [(&str, Operator); 7] = [
    ("=", Operator::Equal),
    ("<>", Operator::NotEqual),
    ("!=", Operator::NotEqual),
    ("<", Operator::Less),
    ("<=", Operator::LessOrEqual),
    (">", Operator::Greater),
    (">=", Operator::GreaterOrEqual),
];
const TYPES: [(&str, Type); 9] = [
    ("NULL", Type::Null),
    ("BOOL", Type::Bool),
    ("BOOLEAN", Type::Bool),
    ("BLOB", Type::Binary),
    ("STRING", Type::String),
    ("NUMERIC", Type::Number),
    ("STRUCT", Type::Map),
    ("TUPLE", Type::Map),
    ("LIST", Type::List),
];

impl Parser<'_> {
    /// Without a clause, the condition always holds.
    pub fn where_clause(&mut self) -> Result<Condition> {
        let mut steps = Vec::new();
        if self.accept("WHERE") {
            self.disjunction(&mut steps)?;
        }
        Ok(Condition(steps))
    }

    fn disjunction(&mut self, steps: &mut Vec<Step>) -> Result<()> {
        self.conjunction(steps)?;
        while self.accept("OR") {
            self.begin_right_side()?;
            self.conjunction(steps)?;
            steps.push(Step::Or);
        }
        Ok(())
    }

    fn conjunction(&mut self, steps: &mut Vec<Step>) -> Result<()> {
        self.negation(steps)?;
        while self.accept("AND") {
            self.begin_right_side()?;
            self.negation(steps)?;
            steps.push(Step::And);
        }
        Ok(())
    }

    /// Counts an infix operator, and refuses a statement that ends after it.
    fn begin_right_side(&mut self) -> Result<()> {
        if self.token().kind == TokenKind::End {
            return Err(self.malformed("Missing right-hand side expression of infix operator"));
        }
        self.budget.count_operator()
    }

    fn negation(&mut self, steps: &mut Vec<Step>) -> Result<()> {
        let mut is_negated = false;
        while self.accept("NOT") {
            self.budget.count_operator()?;
            is_negated = !is_negated;
        }
        if self.token().is("(") {
            self.enclosed(|parser| parser.disjunction(steps))?;
        } else {
            let (test, is_opposite) = self.test()?;
            steps.push(test);
            is_negated ^= is_opposite;
        }
        if is_negated {
            steps.push(Step::Not);
        }
        Ok(())
    }

    /// Also returns whether the text asks for the opposite of the test.
    fn test(&mut self) -> Result<(Step, bool)> {
        if let Some(name) = self.function_name()
            && let Some((operator, count)) = predicate(&name)
        {
            let operands = self.arguments()?;
            check_operand_count(&name, operands.len(), count)?;
            return Ok((checked_test(&name, operator, operands)?, self.is_compared_with_false()?));
        }

        let mut operands = vec![self.operand()?];
        if self.accept("IS") {
            return self.type_test(operands);
        }
        let is_opposite = self.accept("NOT");
        let (name, operator) = if self.accept("BETWEEN") {
            self.begin_right_side()?;
            operands.push(self.operand()?);
            self.expect("AND")?;
            if self.token().kind == TokenKind::End {
                return Err(self.malformed("Expected expression after AND"));
            }
            operands.push(self.operand()?);
            ("BETWEEN", Operator::Between)
        } else if self.accept("IN") {
            self.begin_right_side()?;
            operands.extend(self.choices()?);
            ("IN", Operator::In)
        } else if let Some(comparator) = COMPARATORS.into_iter().find(|(sign, _)| !is_opposite && self.accept(sign)) {
            self.begin_right_side()?;
            operands.push(self.operand()?);
            comparator
        } else if is_opposite || self.token().is("LIKE") {
            return Err(self.malformed("Unexpected token after expression"));
        } else {
            return Err(
                self.fault_at(self.token(), "WHERE clause must contain an expression that resolves to a boolean")
            );
        };
        Ok((checked_test(name, operator, operands)?, is_opposite))
    }

    /// Takes `= FALSE` or the like after a predicate.
    fn is_compared_with_false(&mut self) -> Result<bool> {
        let mut equalities =
            COMPARATORS.iter().filter(|(_, operator)| matches!(operator, Operator::Equal | Operator::NotEqual));
        let Some((_, operator)) = equalities.find(|(sign, _)| self.accept(sign)) else { return Ok(false) };
        let truth = self.literal(1)?;
        ensure!(truth.kind == Type::Bool, "A function that is true or false can only be compared with TRUE or FALSE");
        let is_true = truth.payload[..] == [1];
        Ok(is_true != (*operator == Operator::Equal))
    }

    /// Reads what follows `IS`. Returns the same as [`Parser::test`].
    fn type_test(&mut self, mut operands: Vec<Operand>) -> Result<(Step, bool)> {
        self.budget.count_operator()?;
        let is_opposite = self.accept("NOT");
        if self.accept("MISSING") {
            return Ok((checked_test("IS", Operator::NotExists, operands)?, is_opposite));
        }
        let Some((_, kind)) = TYPES.into_iter().find(|(name, _)| self.accept(name)) else {
            return Err(self.malformed("Expected type name"));
        };
        operands.push(Operand::Literal(Literal { kind: Type::String, payload: kind.name().into() }));
        Ok((checked_test("IS", Operator::HasType, operands)?, is_opposite))
    }

    /// Reads the list after `IN`.
    fn choices(&mut self) -> Result<Vec<Operand>> {
        if self.token().is("(") {
            return self.enclosed(|parser| parser.list(Self::operand));
        }
        self.expect("[")?;
        let choices = self.list(Self::operand)?;
        self.expect("]")?;
        Ok(choices)
    }

    /// Takes the name of a function, and its operands.
    pub fn arguments(&mut self) -> Result<Vec<Operand>> {
        self.advance();
        self.budget.count_operator()?;
        self.enclosed(|parser| parser.list(Self::operand))
    }

    fn operand(&mut self) -> Result<Operand> {
        let operand = match self.function_name().as_deref() {
            Some("size") => size_of(self.arguments()?)?,
            Some(name) => return Err(self.unknown_function(name)),
            None if self.token().is("(") => self.enclosed(Self::operand)?,
            None if self.is_at_name() => Operand::Path(self.path()?),
            None => Operand::Literal(self.literal(1)?),
        };
        let next = self.token().text;
        ensure!(!matches!(next, "+" | "-" | "*"), "Unsupported operator in Condition Expression. Operator: {next}");
        Ok(operand)
    }
}
