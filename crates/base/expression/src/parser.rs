//! The expression parser, which type-checks tokens and compiles them to a condition.

use crate::compare::ComparisonBuilder;
use crate::condition::{
    ComparisonOp, NumberOperand, QueryCondition, SubstringPosition, TextOperand,
};
use crate::lexer::{Token, TokenKind, error, tokens};
use crate::property::{ConnectionSide, NumberQueryProperty, TextQueryProperty};
use crate::{ExpressionError, ExpressionWarning, MAX_DEPTH, compile_regex, parse_range};

/// The maximum factor by which expanding `in` lists may grow an expression. `in` copies its left
/// side for each item of the list, so nested lists grow exponentially.
const MAX_GROWTH: usize = 32;

/// A parsed subexpression with its source position.
struct Subexpression {
    /// The start position, in characters.
    at: usize,
    value: SubexpressionValue,
}

/// The typed value of a subexpression: a condition, string, number or list.
enum SubexpressionValue {
    Condition(QueryCondition),
    Text(TextOperand),
    Number(NumberOperand),
    List(Vec<Subexpression>),
}

/// A binary operator between two operands, such as `==`, `in` or `matches`.
enum BinaryOperator {
    /// A comparison operator, such as `==` or `<`.
    Relation(ComparisonOp),
    /// `in`
    In,
    /// `matches`
    Matches,
    /// A substring test: `contains`, `startsWith` or `endsWith`.
    Substring(SubstringPosition),
}

/// A recursive-descent parser over the tokens of an expression.
struct ExpressionParser {
    tokens: Vec<Token>,
    /// The index of the next token.
    next: usize,
    /// The length of the source text in characters.
    end: usize,
    /// The current nesting depth.
    depth: usize,
    /// The number of source characters duplicated so far by expanding `in`, which copies its left
    /// side for each list item.
    copied: usize,
    /// Builds comparisons, and collects the warnings about them.
    comparer: ComparisonBuilder,
}

/// Parses an expression into a condition and its warnings.
pub(crate) fn parse(
    text: &str,
) -> Result<(QueryCondition, Vec<ExpressionWarning>), ExpressionError> {
    let mut parser = ExpressionParser {
        tokens: tokens(text)?,
        next: 0,
        end: text.chars().count(),
        depth: 0,
        copied: 0,
        comparer: ComparisonBuilder::default(),
    };
    let term = parser.term()?;
    if let Some(token) = parser.tokens.get(parser.next) {
        let display = token.kind.to_display();
        return Err(error(token.at, format!("'{display}' is unexpected here")));
    }
    Ok((term.condition()?, parser.comparer.warnings))
}

impl ExpressionParser {
    /// Parses a subexpression at the lowest precedence level: `||`, then `&&`.
    fn term(&mut self) -> Result<Subexpression, ExpressionError> {
        self.joined(QueryCondition::Any, ["||", "or"], |parser| {
            parser.joined(QueryCondition::All, ["&&", "and"], Self::comparison)
        })
    }

    /// Parses operands joined by one logical operator, written as a symbol or a word, such as `&&`
    /// or `and`.
    fn joined(
        &mut self,
        join: fn(Vec<QueryCondition>) -> QueryCondition,
        operators: [&str; 2],
        mut read: impl FnMut(&mut Self) -> Result<Subexpression, ExpressionError>,
    ) -> Result<Subexpression, ExpressionError> {
        let first = read(self)?;
        if !operators.iter().any(|token| self.next_is(token)) {
            return Ok(first);
        }
        let at = first.at;
        let mut conditions = vec![first.condition()?];
        while operators.iter().any(|token| self.consume(token)) {
            conditions.push(read(self)?.condition()?);
        }
        Ok(Subexpression::condition_at(at, join(conditions)))
    }

    /// Parses a value and an optional comparison with a second value.
    fn comparison(&mut self) -> Result<Subexpression, ExpressionError> {
        let start = self.position();
        let copied = self.copied;
        let left = self.value()?;
        let left_length = self.position() - start + (self.copied - copied);
        let at = left.at;
        let is_negated = self.consume("not");
        let position = self.position();
        let Some(operator) = self.operator() else {
            return if is_negated {
                let message = "'in', 'matches', 'contains', 'startsWith' or 'endsWith' is expected";
                Err(error(self.position(), message))
            } else {
                Ok(left)
            };
        };
        let right = self.value()?;
        if let (BinaryOperator::In, SubexpressionValue::List(items)) = (&operator, &right.value) {
            let copies = left_length.saturating_mul(items.len().saturating_sub(1));
            self.copied = self.copied.saturating_add(copies);
            if self.copied > MAX_GROWTH * self.end {
                let message = format!(
                    "the lists after 'in' make the condition more than {MAX_GROWTH} times as \
                     long: shorten the expression before 'in'"
                );
                return Err(error(position, message));
            }
        }
        let compared = operator.apply(left, right, position, &mut self.comparer)?;
        Ok(Subexpression::condition_at(
            at,
            if is_negated {
                QueryCondition::Not(Box::new(compared))
            } else {
                compared
            },
        ))
    }

    /// Consumes a binary operator if one is next.
    fn operator(&mut self) -> Option<BinaryOperator> {
        let operator = match self.tokens.get(self.next)?.kind.plain()? {
            "==" => BinaryOperator::Relation(ComparisonOp::Equal),
            "!=" => BinaryOperator::Relation(ComparisonOp::Unequal),
            "<" => BinaryOperator::Relation(ComparisonOp::Less),
            "<=" => BinaryOperator::Relation(ComparisonOp::AtMost),
            ">" => BinaryOperator::Relation(ComparisonOp::More),
            ">=" => BinaryOperator::Relation(ComparisonOp::AtLeast),
            "in" => BinaryOperator::In,
            "matches" => BinaryOperator::Matches,
            "startsWith" => BinaryOperator::Substring(SubstringPosition::Start),
            "endsWith" => BinaryOperator::Substring(SubstringPosition::End),
            "contains" => BinaryOperator::Substring(SubstringPosition::Anywhere),
            _ => return None,
        };
        self.next += 1;
        Some(operator)
    }

    /// Parses a literal, function call, list, negation or parenthesized expression.
    fn value(&mut self) -> Result<Subexpression, ExpressionError> {
        let at = self.position();
        let Some(token) = self.tokens.get(self.next).cloned() else {
            return Err(error(at, "a condition is expected here"));
        };
        self.next += 1;
        let value = match token.kind {
            TokenKind::Text(text) => SubexpressionValue::Text(TextOperand::Literal(text)),
            TokenKind::Number(number) => SubexpressionValue::Number(NumberOperand::Literal(number)),
            TokenKind::Symbol("(") => {
                let inner = self.nested(at, Self::term)?;
                self.expect(")")?;
                return Ok(inner);
            }
            TokenKind::Symbol("[") => SubexpressionValue::List(self.list("]")?),
            TokenKind::Symbol("!") => self.negated(at)?,
            TokenKind::Name(name) => match name.as_str() {
                "not" => self.negated(at)?,
                "true" => SubexpressionValue::Condition(QueryCondition::Always(true)),
                "false" => SubexpressionValue::Condition(QueryCondition::Always(false)),
                _ => self.fact(&name, at)?,
            },
            TokenKind::Symbol(sign) => {
                return Err(error(at, format!("'{sign}' is unexpected here")));
            }
        };
        Ok(Subexpression { at, value })
    }

    /// Parses the operand of `!` or `not`.
    fn negated(&mut self, at: usize) -> Result<SubexpressionValue, ExpressionError> {
        let denied = self.nested(at, Self::value)?;
        if !matches!(denied.value, SubexpressionValue::Condition(_)) {
            let message =
                "'!' and 'not' apply only to a condition: write !(...) around the comparison";
            return Err(error(at, message));
        }
        let condition = Box::new(denied.condition()?);
        Ok(SubexpressionValue::Condition(QueryCondition::Not(
            condition,
        )))
    }

    /// Parses comma-separated items up to the `close` token.
    fn list(&mut self, close: &str) -> Result<Vec<Subexpression>, ExpressionError> {
        let mut terms = Vec::new();
        while !self.consume(close) {
            if !terms.is_empty() {
                self.expect(",")?;
                if self.consume(close) {
                    break;
                }
            }
            terms.push(self.nested(self.position(), Self::term)?);
        }
        Ok(terms)
    }

    /// Parses the arguments of a call to the function `name` and returns its value.
    fn fact(&mut self, name: &str, at: usize) -> Result<SubexpressionValue, ExpressionError> {
        if !FUNCTIONS.contains(&name) {
            let message = format!(
                "'{name}' is not supported in conditions on queries, which can use {}. If it is \
                 meant as text, a string needs quotes: '{name}'",
                FUNCTIONS.join(", ")
            );
            return Err(error(at, message));
        }
        if !self.consume("(") {
            return Err(error(at, format!("write {name}()")));
        }
        let arguments = self.list(")")?;
        if name == "incidr" {
            return in_network(arguments, at).map(SubexpressionValue::Condition);
        }
        if let Some(argument) = arguments.first() {
            return Err(error(argument.at, format!("{name}() takes no arguments")));
        }
        let text = |fact| SubexpressionValue::Text(TextOperand::Property(fact));
        let number = |fact| SubexpressionValue::Number(NumberOperand::Property(fact));
        Ok(match name {
            "bufsize" => number(NumberQueryProperty::ResponseSize),
            "class" => text(TextQueryProperty::Class),
            "client_ip" => text(TextQueryProperty::Address(ConnectionSide::Client)),
            "id" => number(NumberQueryProperty::Id),
            "name" => text(TextQueryProperty::Name),
            "opcode" => number(NumberQueryProperty::Opcode),
            "port" => number(NumberQueryProperty::Port(ConnectionSide::Client)),
            "proto" => text(TextQueryProperty::Protocol),
            "server_ip" => text(TextQueryProperty::Address(ConnectionSide::Server)),
            "server_port" => number(NumberQueryProperty::Port(ConnectionSide::Server)),
            "size" => number(NumberQueryProperty::Size),
            "type" => text(TextQueryProperty::Type),
            // Only `do` remains.
            _ => SubexpressionValue::Condition(QueryCondition::DnssecOk),
        })
    }

    /// Runs `read` one nesting level deeper. Fails beyond `MAX_DEPTH`.
    fn nested<T>(
        &mut self,
        at: usize,
        read: impl FnOnce(&mut Self) -> Result<T, ExpressionError>,
    ) -> Result<T, ExpressionError> {
        if self.depth == MAX_DEPTH {
            let message = format!("more than {MAX_DEPTH} nested conditions");
            return Err(error(at, message));
        }
        self.depth += 1;
        let inner = read(self);
        self.depth -= 1;
        inner
    }

    /// Returns whether the next token is `wanted`, without consuming it.
    fn next_is(&self, wanted: &str) -> bool {
        self.tokens
            .get(self.next)
            .is_some_and(|token| token.kind.plain() == Some(wanted))
    }

    /// Consumes the next token if it is `wanted`, and returns whether it was.
    fn consume(&mut self, wanted: &str) -> bool {
        let found = self.next_is(wanted);
        self.next += usize::from(found);
        found
    }

    /// Consumes the next token, which must be `wanted`.
    fn expect(&mut self, wanted: &str) -> Result<(), ExpressionError> {
        if self.consume(wanted) {
            return Ok(());
        }
        Err(error(
            self.position(),
            format!("'{wanted}' is expected here"),
        ))
    }

    /// Returns the position of the next token, or the end of the input.
    fn position(&self) -> usize {
        self.tokens
            .get(self.next)
            .map_or(self.end, |token| token.at)
    }
}

impl BinaryOperator {
    /// Type-checks the operands and builds the condition for this operator.
    fn apply(
        self,
        left: Subexpression,
        right: Subexpression,
        at: usize,
        comparer: &mut ComparisonBuilder,
    ) -> Result<QueryCondition, ExpressionError> {
        match self {
            Self::Relation(relation) => build_comparison(left, relation, right, at, comparer),
            Self::In => {
                let SubexpressionValue::List(list) = right.value else {
                    return Err(error(right.at, "a list is expected here: ['A', 'AAAA']"));
                };
                list.into_iter()
                    .map(|item| {
                        let left = Subexpression {
                            at: left.at,
                            value: left.value.copied(),
                        };
                        let item_at = item.at;
                        build_comparison(left, ComparisonOp::Equal, item, item_at, comparer)
                    })
                    .collect::<Result<_, _>>()
                    .map(QueryCondition::Any)
            }
            Self::Matches => {
                let position = right.at;
                let pattern = right.fixed()?;
                let pattern = compile_regex(&pattern)
                    .map_err(|reason| error(position, format!("error parsing regexp: {reason}")))?;
                Ok(QueryCondition::Matches(left.text()?, pattern))
            }
            Self::Substring(position) => Ok(QueryCondition::Substring(
                left.text()?,
                position,
                right.text()?,
            )),
        }
    }
}

impl Subexpression {
    fn condition_at(at: usize, condition: QueryCondition) -> Self {
        let value = SubexpressionValue::Condition(condition);
        Self { at, value }
    }

    /// Converts to a condition, or fails with a type error.
    fn condition(self) -> Result<QueryCondition, ExpressionError> {
        match self.value {
            SubexpressionValue::Condition(condition) => Ok(condition),
            _ => Err(error(
                self.at,
                "this value is not a condition: compare it with something",
            )),
        }
    }

    /// Converts to a string operand, or fails with a type error.
    fn text(self) -> Result<TextOperand, ExpressionError> {
        match self.value {
            SubexpressionValue::Text(text) => Ok(text),
            _ => Err(error(self.at, "a string is expected here")),
        }
    }

    /// Converts to a string literal, or fails with a type error.
    fn fixed(self) -> Result<String, ExpressionError> {
        match self.value {
            SubexpressionValue::Text(TextOperand::Literal(text)) => Ok(text),
            _ => Err(error(self.at, "a quoted string is expected here")),
        }
    }
}

impl SubexpressionValue {
    /// Clones the value. A list cannot be compared, so it becomes an empty list.
    fn copied(&self) -> Self {
        match self {
            Self::Text(text) => Self::Text(text.clone()),
            Self::Number(number) => Self::Number(*number),
            Self::Condition(condition) => Self::Condition(condition.clone()),
            Self::List(_) => Self::List(Vec::new()),
        }
    }
}

/// Type-checks two operands and builds their comparison.
fn build_comparison(
    left: Subexpression,
    relation: ComparisonOp,
    right: Subexpression,
    at: usize,
    comparer: &mut ComparisonBuilder,
) -> Result<QueryCondition, ExpressionError> {
    let is_equality = matches!(relation, ComparisonOp::Equal | ComparisonOp::Unequal);
    match (left.value, right.value) {
        (
            SubexpressionValue::Text(TextOperand::Property(fact)),
            SubexpressionValue::Text(TextOperand::Literal(text)),
        ) if is_equality => Ok(comparer.text(fact, relation, &text, right.at)),
        (
            SubexpressionValue::Text(TextOperand::Literal(text)),
            SubexpressionValue::Text(TextOperand::Property(fact)),
        ) if is_equality => Ok(comparer.text(fact, relation, &text, left.at)),
        (SubexpressionValue::Text(one), SubexpressionValue::Text(other)) => {
            Ok(QueryCondition::Texts(one, relation, other))
        }
        (SubexpressionValue::Number(one), SubexpressionValue::Number(other)) => {
            Ok(QueryCondition::Numbers(one, relation, other))
        }
        // CoreDNS represents ports as strings.
        (
            SubexpressionValue::Number(number),
            SubexpressionValue::Text(TextOperand::Literal(text)),
        ) if is_equality => Ok(comparer.number(number, relation, &text, right.at)),
        (
            SubexpressionValue::Text(TextOperand::Literal(text)),
            SubexpressionValue::Number(number),
        ) if is_equality => Ok(comparer.number(number, relation, &text, left.at)),
        (
            SubexpressionValue::Number(one),
            SubexpressionValue::Text(TextOperand::Literal(other)),
        ) => {
            let other = parse_number(&other, right.at)?;
            Ok(QueryCondition::Numbers(one, relation, other))
        }
        (
            SubexpressionValue::Text(TextOperand::Literal(one)),
            SubexpressionValue::Number(other),
        ) => {
            let one = parse_number(&one, left.at)?;
            Ok(QueryCondition::Numbers(one, relation, other))
        }
        (SubexpressionValue::Condition(one), SubexpressionValue::Condition(other))
            if relation == ComparisonOp::Equal =>
        {
            Ok(QueryCondition::Same(Box::new(one), Box::new(other)))
        }
        (SubexpressionValue::Condition(one), SubexpressionValue::Condition(other))
            if relation == ComparisonOp::Unequal =>
        {
            let same = QueryCondition::Same(Box::new(one), Box::new(other));
            Ok(QueryCondition::Not(Box::new(same)))
        }
        _ => Err(error(
            at,
            "these two values have different types and cannot be compared",
        )),
    }
}

/// Parses a string literal as an integer.
fn parse_number(text: &str, at: usize) -> Result<NumberOperand, ExpressionError> {
    text.parse()
        .map(NumberOperand::Literal)
        .map_err(|_| error(at, format!("'{text}' is not a valid number")))
}

/// Builds the condition for a call to `incidr`.
fn in_network(arguments: Vec<Subexpression>, at: usize) -> Result<QueryCondition, ExpressionError> {
    let mut arguments = arguments.into_iter();
    let (Some(address), Some(range), None) = (arguments.next(), arguments.next(), arguments.next())
    else {
        return Err(error(at, "write incidr(client_ip(), '192.0.2.0/24')"));
    };
    let SubexpressionValue::Text(TextOperand::Property(TextQueryProperty::Address(end))) =
        address.value
    else {
        let message = "client_ip() or server_ip() is expected here";
        return Err(error(address.at, message));
    };
    let position = range.at;
    let range = range.fixed()?;
    let network = parse_range(&range).ok_or_else(|| {
        let message = format!("'{range}' is not an address range such as '192.0.2.0/24'");
        error(position, message)
    })?;
    Ok(QueryCondition::InNetwork(end, network))
}

/// The functions that expressions can call.
const FUNCTIONS: [&str; 14] = [
    "incidr",
    "client_ip",
    "name",
    "type",
    "port",
    "proto",
    "server_ip",
    "server_port",
    "class",
    "do",
    "bufsize",
    "size",
    "id",
    "opcode",
];
