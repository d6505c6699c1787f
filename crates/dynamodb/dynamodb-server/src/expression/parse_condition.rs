//! The grammar of condition, filter and key condition expressions.
//!
//! ```text
//! disjunction  conjunction (OR conjunction)*
//! conjunction  negation (AND negation)*
//! negation     NOT* ( "(" disjunction ")" | test )
//! test         predicate operands | operand (comparator operand | BETWEEN operand AND operand | IN operands)
//! operand      path | :value | size operands | "(" operand ")"
//! ```

use super::{
    Condition, Operand, Operator, Step,
    condition::size,
    parser::{Parser, check_is_path, check_operand_count, check_parentheses, check_type, wrong_function},
};
use crate::{
    error::{Result, ensure},
    value::{Literal, Type, number, text},
};

const IN_OPERANDS_MAX: usize = 100;

/// A function that is true or false, and the number of its operands.
pub(crate) fn predicate(name: &str) -> Option<(Operator, usize)> {
    match name {
        "attribute_exists" => Some((Operator::Exists, 1)),
        "attribute_not_exists" => Some((Operator::NotExists, 1)),
        "attribute_type" => Some((Operator::HasType, 2)),
        "begins_with" => Some((Operator::BeginsWith, 2)),
        "contains" => Some((Operator::Contains, 2)),
        _ => None,
    }
}

const INFIXES: [(&str, Operator); 8] = [
    ("=", Operator::Equal),
    ("<>", Operator::NotEqual),
    ("<", Operator::Less),
    ("<=", Operator::LessOrEqual),
    (">", Operator::Greater),
    (">=", Operator::GreaterOrEqual),
    ("BETWEEN", Operator::Between),
    ("IN", Operator::In),
];

/// The rules that take `steps` return whether all that they have read stands in one pair of parentheses.
impl Parser<'_, '_> {
    pub fn condition(&mut self) -> Result<Condition> {
        let mut steps = Vec::new();
        self.disjunction(&mut steps)?;
        for _ in &steps {
            self.budget.count_operator()?;
        }
        Ok(Condition(steps))
    }

    fn disjunction(&mut self, steps: &mut Vec<Step>) -> Result<bool> {
        let mut enclosed = self.conjunction(steps)?;
        while self.accept("OR") {
            self.conjunction(steps)?;
            steps.push(Step::Or);
            enclosed = false;
        }
        Ok(enclosed)
    }

    fn conjunction(&mut self, steps: &mut Vec<Step>) -> Result<bool> {
        let mut enclosed = self.negation(steps)?;
        while self.accept("AND") {
            self.negation(steps)?;
            steps.push(Step::And);
            enclosed = false;
        }
        Ok(enclosed)
    }

    fn negation(&mut self, steps: &mut Vec<Step>) -> Result<bool> {
        let mut negations = 0;
        while self.accept("NOT") {
            negations += 1;
        }
        let enclosed = self.token == "(" && !self.encloses_operand();
        if enclosed {
            self.open()?;
            let is_enclosed_twice = self.disjunction(steps)?;
            self.close()?;
            check_parentheses(is_enclosed_twice)?;
        } else {
            steps.push(self.test()?);
        }
        steps.extend(std::iter::repeat_n(Step::Not, negations));
        Ok(enclosed && negations == 0)
    }

    /// Tells `(a) = :b` from `(a = :b)`, by what follows the closing parenthesis.
    fn encloses_operand(&self) -> bool {
        let mut depth = 1;
        let end = self.rest.bytes().position(|byte| {
            depth += i32::from(byte == b'(') - i32::from(byte == b')');
            depth == 0
        });
        let after = end.map_or("", |end| self.rest[end + 1..].trim_ascii_start());
        INFIXES.iter().any(|(name, _)| after.get(..name.len()).is_some_and(|word| word.eq_ignore_ascii_case(name)))
    }

    fn test(&mut self) -> Result<Step> {
        if let Some((operator, count)) = predicate(self.token)
            && self.is_at_function()
        {
            let name = self.advance();
            let operands = self.operands()?;
            check_operand_count(name, operands.len(), count)?;
            return checked_test(name, operator, operands);
        }
        let mut operands = vec![self.operand()?];
        let infix = INFIXES.into_iter().find(|(name, _)| self.accept(name));
        let (name, operator) = infix.ok_or_else(|| self.syntax_error())?;
        if operator == Operator::In {
            operands.extend(self.operands()?);
        } else {
            operands.push(self.operand()?);
        }
        if operator == Operator::Between {
            self.expect("AND")?;
            operands.push(self.operand()?);
        }
        checked_test(name, operator, operands)
    }

    fn operands(&mut self) -> Result<Vec<Operand>> {
        self.open()?;
        let mut operands = vec![self.operand()?];
        while self.accept(",") {
            operands.push(self.operand()?);
        }
        self.close()?;
        Ok(operands)
    }

    fn operand(&mut self) -> Result<Operand> {
        if self.token == "(" {
            self.open()?;
            check_parentheses(self.token == "(")?;
            let operand = self.operand()?;
            self.close().map(|()| operand)
        } else if self.is_at_function() {
            self.size()
        } else if self.is_at_literal() {
            self.literal().map(Operand::Literal)
        } else {
            self.path().map(Operand::Path)
        }
    }

    fn size(&mut self) -> Result<Operand> {
        let name = self.advance();
        if name != "size" {
            return Err(wrong_function(name));
        }
        size_of(self.operands()?)
    }
}

/// A call of the function `size`.
pub(crate) fn size_of(mut operands: Vec<Operand>) -> Result<Operand> {
    check_operand_count("size", operands.len(), 1)?;
    match operands.remove(0) {
        Operand::Path(path) => Ok(Operand::Size(path)),
        Operand::Literal(literal) => {
            // The size of a value is known now.
            let size = size(literal.value());
            check_type("size", literal.kind, size.is_some())?;
            let payload = number::payload_of(size.unwrap_or(0) as u64).into();
            Ok(Operand::Literal(Literal { kind: Type::Number, payload }))
        }
        Operand::Size(_) => Err(wrong_function("size")),
    }
}

impl Operator {
    /// Whether a request may give the operator a value of this type.
    pub(super) fn takes(self, kind: Type) -> bool {
        match self {
            Self::Less | Self::LessOrEqual | Self::Greater | Self::GreaterOrEqual | Self::Between => kind.is_ordered(),
            Self::BeginsWith => matches!(kind, Type::String | Type::Binary),
            Self::HasType => kind == Type::String,
            _ => true,
        }
    }
}

/// A test, if its operands fit the operator. `name` is how the text has spelt it.
pub(crate) fn checked_test(name: &str, operator: Operator, operands: Vec<Operand>) -> Result<Step> {
    // `attribute_type` tests a value of any type.
    let unchecked = if operator == Operator::HasType { 1 } else { 0 };
    for operand in &operands[unchecked..] {
        match operand {
            Operand::Literal(Literal { kind, .. }) => check_type(name, *kind, operator.takes(*kind))?,
            Operand::Size(_) => check_type(name, Type::Number, operator.takes(Type::Number))?,
            Operand::Path(_) => {}
        }
    }
    match (operator, &operands[..]) {
        (Operator::Exists | Operator::NotExists, [first]) => check_is_path(name, matches!(first, Operand::Path(_)))?,
        (Operator::HasType, [_, Operand::Literal(kind)]) => ensure!(
            Type::from_name(&kind.payload).is_some(),
            "Invalid attribute type name found; type: {}, valid types: {{ B,NULL,SS,BOOL,L,BS,N,NS,S,M }}",
            text(&kind.payload)
        ),
        (Operator::Between, [_, Operand::Literal(low), Operand::Literal(high)]) => check_bounds(low, high)?,
        (Operator::In, [_, choices @ ..]) => ensure!(
            choices.len() <= IN_OPERANDS_MAX,
            "The IN operator is provided with too many operands; number of operands: {}",
            choices.len()
        ),
        (_, [Operand::Path(first), Operand::Path(second)]) => ensure!(
            first != second,
            "The first operand must be distinct from the remaining operands for this operator or function; operator: \
             {name}, first operand: {first}"
        ),
        _ => {}
    }
    Ok(Step::Test { operator, operands })
}

/// Checks the two values of `BETWEEN`.
pub(super) fn check_bounds(low: &Literal, high: &Literal) -> Result<()> {
    let requires = "The BETWEEN operator requires";
    ensure!(low.kind == high.kind, "{requires} same data type for lower and upper bounds");
    ensure!(low.payload <= high.payload, "{requires} upper bound to be greater than or equal to lower bound");
    Ok(())
}
