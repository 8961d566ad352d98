//! From words to conditions, each value with its type.

use crate::ExpressionError;
use crate::ExpressionWarning;
use crate::MAX_DEPTH;
use crate::compare::Comparer;
use crate::compile_regex;
use crate::condition::Condition;
use crate::condition::Number;
use crate::condition::Place;
use crate::condition::Relation;
use crate::condition::Text;
use crate::fact::End;
use crate::fact::NumberFact;
use crate::fact::TextFact;
use crate::parse_range;
use crate::word::Kind;
use crate::word::Word;
use crate::word::error;
use crate::word::words;

/// `in` copies its left side for each item of the list, so nested lists grow exponentially.
const MAX_GROWTH: usize = 32;

/// A part of a condition.
struct Term {
    /// Where it begins.
    at: usize,
    /// What it is.
    value: Value,
}

/// What a part of a condition is.
enum Value {
    /// True or false.
    Condition(Condition),
    /// A text.
    Text(Text),
    /// A number.
    Number(Number),
    /// A list.
    List(Vec<Term>),
}

/// What stands between two terms that are compared.
enum Operator {
    /// `==` and the like.
    Relation(Relation),
    /// `in`
    In,
    /// `matches`
    Matches,
    /// `contains` and the like.
    Has(Place),
}

/// Reads words.
struct Parser {
    /// The words.
    words: Vec<Word>,
    /// How many have been read.
    next: usize,
    /// How many characters the text has.
    end: usize,
    /// How many conditions are open.
    depth: usize,
    /// The characters that `in` has copied so far.
    copied: usize,
    /// Builds comparisons, and collects the warnings about them.
    comparer: Comparer,
}

/// Reads a condition.
pub(crate) fn parse(text: &str) -> Result<(Condition, Vec<ExpressionWarning>), ExpressionError> {
    let mut parser = Parser {
        words: words(text)?,
        next: 0,
        end: text.chars().count(),
        depth: 0,
        copied: 0,
        comparer: Comparer::default(),
    };
    let term = parser.term()?;
    if let Some(word) = parser.words.get(parser.next) {
        let shown = word.kind.shown();
        return Err(error(word.at, format!("'{shown}' is unexpected here")));
    }
    Ok((term.condition()?, parser.comparer.warnings))
}

// === impl Parser ===

impl Parser {
    /// Reads conditions of which one has to be true, or anything else.
    fn term(&mut self) -> Result<Term, ExpressionError> {
        let (join, words) = (Condition::Any as fn(_) -> _, ["||", "or"]);
        self.joined(join, words, |parser| {
            let (join, words) = (Condition::All as fn(_) -> _, ["&&", "and"]);
            parser.joined(join, words, Self::comparison)
        })
    }

    /// Reads conditions with one of two words between them.
    fn joined(
        &mut self,
        join: fn(Vec<Condition>) -> Condition,
        words: [&str; 2],
        mut read: impl FnMut(&mut Self) -> Result<Term, ExpressionError>,
    ) -> Result<Term, ExpressionError> {
        let first = read(self)?;
        if !words.iter().any(|word| self.sees(word)) {
            return Ok(first);
        }
        let at = first.at;
        let mut conditions = vec![first.condition()?];
        while words.iter().any(|word| self.takes(word)) {
            conditions.push(read(self)?.condition()?);
        }
        Ok(Term::condition_at(at, join(conditions)))
    }

    /// Reads a value, and what it is compared with.
    fn comparison(&mut self) -> Result<Term, ExpressionError> {
        let (start, copied) = (self.place(), self.copied);
        let left = self.value()?;
        let left_length = self.place() - start + (self.copied - copied);
        let at = left.at;
        let is_denied = self.takes("not");
        let place = self.place();
        let Some(operator) = self.operator() else {
            return if is_denied {
                let message = "'in', 'matches', 'contains', 'startsWith' or 'endsWith' is expected";
                Err(error(self.place(), message))
            } else {
                Ok(left)
            };
        };
        let right = self.value()?;
        if let (Operator::In, Value::List(items)) = (&operator, &right.value) {
            let copies = left_length.saturating_mul(items.len().saturating_sub(1));
            self.copied = self.copied.saturating_add(copies);
            if self.copied > MAX_GROWTH * self.end {
                let message = format!(
                    "the lists after 'in' make the condition more than {MAX_GROWTH} times as \
                     long: shorten the expression before 'in'"
                );
                return Err(error(place, message));
            }
        }
        let compared = operator.apply(left, right, place, &mut self.comparer)?;
        Ok(Term::condition_at(
            at,
            if is_denied {
                Condition::Not(Box::new(compared))
            } else {
                compared
            },
        ))
    }

    /// Reads what compares two values.
    fn operator(&mut self) -> Option<Operator> {
        let operator = match self.words.get(self.next)?.kind.plain()? {
            "==" => Operator::Relation(Relation::Equal),
            "!=" => Operator::Relation(Relation::Unequal),
            "<" => Operator::Relation(Relation::Less),
            "<=" => Operator::Relation(Relation::AtMost),
            ">" => Operator::Relation(Relation::More),
            ">=" => Operator::Relation(Relation::AtLeast),
            "in" => Operator::In,
            "matches" => Operator::Matches,
            "startsWith" => Operator::Has(Place::Start),
            "endsWith" => Operator::Has(Place::End),
            "contains" => Operator::Has(Place::Anywhere),
            _ => return None,
        };
        self.next += 1;
        Some(operator)
    }

    /// Reads a value: a text, a number, a fact, a list, or a condition in parentheses.
    fn value(&mut self) -> Result<Term, ExpressionError> {
        let at = self.place();
        let Some(word) = self.words.get(self.next).cloned() else {
            return Err(error(at, "a condition is expected here"));
        };
        self.next += 1;
        let value = match word.kind {
            Kind::Text(text) => Value::Text(Text::Fixed(text)),
            Kind::Number(number) => Value::Number(Number::Fixed(number)),
            Kind::Sign("(") => {
                let inner = self.deeper(at, Self::term)?;
                self.expect(")")?;
                return Ok(inner);
            }
            Kind::Sign("[") => Value::List(self.list("]")?),
            Kind::Sign("!") => self.denied(at)?,
            Kind::Name(name) => match name.as_str() {
                "not" => self.denied(at)?,
                "true" => Value::Condition(Condition::Always(true)),
                "false" => Value::Condition(Condition::Always(false)),
                _ => self.fact(&name, at)?,
            },
            Kind::Sign(sign) => return Err(error(at, format!("'{sign}' is unexpected here"))),
        };
        Ok(Term { at, value })
    }

    /// Reads what is not to be true.
    fn denied(&mut self, at: usize) -> Result<Value, ExpressionError> {
        let denied = self.deeper(at, Self::value)?;
        if !matches!(denied.value, Value::Condition(_)) {
            let message =
                "'!' and 'not' apply only to a condition: write !(...) around the comparison";
            return Err(error(at, message));
        }
        let condition = Box::new(denied.condition()?);
        Ok(Value::Condition(Condition::Not(condition)))
    }

    /// Reads the terms of a list, and what closes it.
    fn list(&mut self, close: &str) -> Result<Vec<Term>, ExpressionError> {
        let mut terms = Vec::new();
        while !self.takes(close) {
            if !terms.is_empty() {
                self.expect(",")?;
                if self.takes(close) {
                    break;
                }
            }
            terms.push(self.deeper(self.place(), Self::term)?);
        }
        Ok(terms)
    }

    /// Reads the arguments of a function, and gives what it says of a query.
    fn fact(&mut self, name: &str, at: usize) -> Result<Value, ExpressionError> {
        if !FUNCTIONS.contains(&name) {
            let message = format!(
                "'{name}' is not supported in conditions on queries, which can use {}. If it is \
                 meant as text, a string needs quotes: '{name}'",
                FUNCTIONS.join(", ")
            );
            return Err(error(at, message));
        }
        if !self.takes("(") {
            return Err(error(at, format!("write {name}()")));
        }
        let arguments = self.list(")")?;
        if name == "incidr" {
            return in_network(arguments, at).map(Value::Condition);
        }
        if let Some(argument) = arguments.first() {
            return Err(error(argument.at, format!("{name}() takes no arguments")));
        }
        let text = |fact| Value::Text(Text::Fact(fact));
        let number = |fact| Value::Number(Number::Fact(fact));
        Ok(match name {
            "bufsize" => number(NumberFact::ResponseSize),
            "class" => text(TextFact::Class),
            "client_ip" => text(TextFact::Address(End::Client)),
            "id" => number(NumberFact::Id),
            "name" => text(TextFact::Name),
            "opcode" => number(NumberFact::Opcode),
            "port" => number(NumberFact::Port(End::Client)),
            "proto" => text(TextFact::Protocol),
            "server_ip" => text(TextFact::Address(End::Server)),
            "server_port" => number(NumberFact::Port(End::Server)),
            "size" => number(NumberFact::Size),
            "type" => text(TextFact::Type),
            // `do` is left.
            _ => Value::Condition(Condition::DnssecOk),
        })
    }

    /// Reads something that is within something else.
    fn deeper<T>(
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

    /// Whether the next word is this one.
    fn sees(&self, wanted: &str) -> bool {
        let next = self.words.get(self.next);
        next.is_some_and(|word| word.kind.plain() == Some(wanted))
    }

    /// Reads the next word if it is this one.
    fn takes(&mut self, wanted: &str) -> bool {
        let is_there = self.sees(wanted);
        self.next += usize::from(is_there);
        is_there
    }

    /// Reads a word that has to be this one.
    fn expect(&mut self, wanted: &str) -> Result<(), ExpressionError> {
        if self.takes(wanted) {
            return Ok(());
        }
        Err(error(self.place(), format!("'{wanted}' is expected here")))
    }

    /// Where the next word begins.
    fn place(&self) -> usize {
        let next = self.words.get(self.next);
        next.map_or(self.end, |word| word.at)
    }
}

// === impl Operator ===

impl Operator {
    /// Compares two values.
    fn apply(
        self,
        left: Term,
        right: Term,
        at: usize,
        comparer: &mut Comparer,
    ) -> Result<Condition, ExpressionError> {
        match self {
            Self::Relation(relation) => relate(left, relation, right, at, comparer),
            Self::In => {
                let Value::List(list) = right.value else {
                    return Err(error(right.at, "a list is expected here: ['A', 'AAAA']"));
                };
                let found = list.into_iter().map(|item| {
                    let left = Term {
                        at: left.at,
                        value: left.value.copied(),
                    };
                    let item_at = item.at;
                    relate(left, Relation::Equal, item, item_at, comparer)
                });
                found.collect::<Result<_, _>>().map(Condition::Any)
            }
            Self::Matches => {
                let (place, pattern) = (right.at, right.fixed()?);
                let pattern = compile_regex(&pattern)
                    .map_err(|reason| error(place, format!("error parsing regexp: {reason}")))?;
                Ok(Condition::Matches(left.text()?, pattern))
            }
            Self::Has(place) => Ok(Condition::Has(left.text()?, place, right.text()?)),
        }
    }
}

// === impl Term ===

impl Term {
    /// A condition.
    fn condition_at(at: usize, condition: Condition) -> Self {
        let value = Value::Condition(condition);
        Self { at, value }
    }

    /// What has to be true or false.
    fn condition(self) -> Result<Condition, ExpressionError> {
        match self.value {
            Value::Condition(condition) => Ok(condition),
            _ => Err(error(
                self.at,
                "this value is not a condition: compare it with something",
            )),
        }
    }

    /// What has to be a text.
    fn text(self) -> Result<Text, ExpressionError> {
        match self.value {
            Value::Text(text) => Ok(text),
            _ => Err(error(self.at, "a string is expected here")),
        }
    }

    /// What has to be a text that is the same for every query.
    fn fixed(self) -> Result<String, ExpressionError> {
        match self.value {
            Value::Text(Text::Fixed(text)) => Ok(text),
            _ => Err(error(self.at, "a quoted string is expected here")),
        }
    }
}

// === impl Value ===

impl Value {
    /// The same once more; a list or a condition has no equal.
    fn copied(&self) -> Self {
        match self {
            Self::Text(text) => Self::Text(text.clone()),
            Self::Number(number) => Self::Number(*number),
            Self::Condition(condition) => Self::Condition(condition.clone()),
            Self::List(_) => Self::List(Vec::new()),
        }
    }
}

/// Compares two values of the same type.
fn relate(
    left: Term,
    relation: Relation,
    right: Term,
    at: usize,
    comparer: &mut Comparer,
) -> Result<Condition, ExpressionError> {
    let is_equality = matches!(relation, Relation::Equal | Relation::Unequal);
    match (left.value, right.value) {
        (Value::Text(Text::Fact(fact)), Value::Text(Text::Fixed(text))) if is_equality => {
            Ok(comparer.text(fact, relation, &text, right.at))
        }
        (Value::Text(Text::Fixed(text)), Value::Text(Text::Fact(fact))) if is_equality => {
            Ok(comparer.text(fact, relation, &text, left.at))
        }
        (Value::Text(one), Value::Text(other)) => Ok(Condition::Texts(one, relation, other)),
        (Value::Number(one), Value::Number(other)) => Ok(Condition::Numbers(one, relation, other)),
        // CoreDNS has ports as texts.
        (Value::Number(number), Value::Text(Text::Fixed(text))) if is_equality => {
            Ok(comparer.number(number, relation, &text, right.at))
        }
        (Value::Text(Text::Fixed(text)), Value::Number(number)) if is_equality => {
            Ok(comparer.number(number, relation, &text, left.at))
        }
        (Value::Number(one), Value::Text(Text::Fixed(other))) => {
            let other = whole(&other, right.at)?;
            Ok(Condition::Numbers(one, relation, other))
        }
        (Value::Text(Text::Fixed(one)), Value::Number(other)) => {
            let one = whole(&one, left.at)?;
            Ok(Condition::Numbers(one, relation, other))
        }
        (Value::Condition(one), Value::Condition(other)) if relation == Relation::Equal => {
            Ok(Condition::Same(Box::new(one), Box::new(other)))
        }
        (Value::Condition(one), Value::Condition(other)) if relation == Relation::Unequal => {
            let same = Condition::Same(Box::new(one), Box::new(other));
            Ok(Condition::Not(Box::new(same)))
        }
        _ => Err(error(
            at,
            "these two values have different types and cannot be compared",
        )),
    }
}

/// The number that a text says.
fn whole(text: &str, at: usize) -> Result<Number, ExpressionError> {
    let number = text.parse().map(Number::Fixed);
    number.map_err(|_| error(at, format!("'{text}' is not a valid number")))
}

/// What `incidr` says with these arguments.
fn in_network(arguments: Vec<Term>, at: usize) -> Result<Condition, ExpressionError> {
    let mut arguments = arguments.into_iter();
    let (Some(address), Some(range), None) = (arguments.next(), arguments.next(), arguments.next())
    else {
        return Err(error(at, "write incidr(client_ip(), '192.0.2.0/24')"));
    };
    let Value::Text(Text::Fact(TextFact::Address(end))) = address.value else {
        let message = "client_ip() or server_ip() is expected here";
        return Err(error(address.at, message));
    };
    let place = range.at;
    let range = range.fixed()?;
    let network = parse_range(&range).ok_or_else(|| {
        let message = format!("'{range}' is not an address range such as '192.0.2.0/24'");
        error(place, message)
    })?;
    Ok(Condition::InNetwork(end, network))
}

/// What a condition may ask about a query.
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
