//! Compilation of `==` and `!=` between a query property and a string literal.

use std::net::IpAddr;

use crate::condition::{ComparisonOp, NumberOperand, QueryCondition, TextOperand};
use crate::property::{ConnectionSide, TextQueryProperty};
use crate::{ExpressionWarning, parse_range, record_type};

/// A builder of comparisons that warns about literals that a query property can never equal.
///
/// In each method, `relation` is `==` or `!=`, and `at` is the position of the literal.
#[derive(Default)]
pub(crate) struct ComparisonBuilder {
    pub(crate) warnings: Vec<ExpressionWarning>,
}

impl ComparisonBuilder {
    /// Compares a query property with a literal, after normalizing the literal to the property's
    /// format.
    pub(crate) fn text(
        &mut self,
        fact: TextQueryProperty,
        relation: ComparisonOp,
        text: &str,
        at: usize,
    ) -> QueryCondition {
        let text = match fact {
            TextQueryProperty::Name if text.ends_with('.') => text.to_ascii_lowercase(),
            TextQueryProperty::Name => text.to_ascii_lowercase() + ".",
            TextQueryProperty::Type => match record_type(text) {
                Some(rtype) => rtype.to_string(),
                None => {
                    let what = format!(
                        "type() is never '{text}': no record type has that name, so no query matches"
                    );
                    return self.never_equal(relation, at, what);
                }
            },
            TextQueryProperty::Class => text.to_ascii_uppercase(),
            TextQueryProperty::Protocol => {
                let text = text.to_ascii_lowercase();
                if !matches!(text.as_str(), "udp" | "tcp") {
                    let remedy = "it is 'udp' or 'tcp', and 'tcp' for encrypted clients";
                    let what = format!("proto() is never '{text}': {remedy}");
                    return self.never_equal(relation, at, what);
                }
                text
            }
            TextQueryProperty::Address(end) => match address(text) {
                Some(address) => address.to_canonical().to_string(),
                None => return self.range(end, relation, text, at),
            },
        };
        QueryCondition::Texts(
            TextOperand::Property(fact),
            relation,
            TextOperand::Literal(text),
        )
    }

    /// Builds the comparison of a numeric operand with a string literal. Warns if the string is not
    /// a number, because the two are then never equal.
    pub(crate) fn number(
        &mut self,
        number: NumberOperand,
        relation: ComparisonOp,
        text: &str,
        at: usize,
    ) -> QueryCondition {
        match text.parse() {
            Ok(other) => QueryCondition::Numbers(number, relation, NumberOperand::Literal(other)),
            Err(_) => {
                let what = format!("'{text}' is not a number, so the two are never equal");
                self.never_equal(relation, at, what)
            }
        }
    }

    /// Builds the comparison of the client or server address with a string that is not an IP
    /// address. A CIDR range becomes a membership test, and anything else never matches. Both
    /// produce a warning.
    fn range(
        &mut self,
        end: ConnectionSide,
        relation: ComparisonOp,
        text: &str,
        at: usize,
    ) -> QueryCondition {
        let fact = match end {
            ConnectionSide::Client => "client_ip()",
            ConnectionSide::Server => "server_ip()",
        };
        let Some(network) = parse_range(text) else {
            let what = format!(
                "{fact} is never '{text}': compare it with an IP address, or write \
                 incidr({fact}, '192.0.2.0/24') for a range"
            );
            return self.never_equal(relation, at, what);
        };
        let what = format!(
            "'{text}' is read as a range, but in CoreDNS it equals no address: write \
             incidr({fact}, '{text}')"
        );
        self.warnings.push(ExpressionWarning { at, what });
        let within = QueryCondition::InNetwork(end, network);
        match relation {
            ComparisonOp::Unequal => QueryCondition::Not(Box::new(within)),
            _ => within,
        }
    }

    fn never_equal(&mut self, relation: ComparisonOp, at: usize, what: String) -> QueryCondition {
        self.warnings.push(ExpressionWarning { at, what });
        QueryCondition::Always(relation == ComparisonOp::Unequal)
    }
}

/// Reads an address, which may be in brackets.
fn address(text: &str) -> Option<IpAddr> {
    let bare = text
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'))
        .unwrap_or(text);
    let address: IpAddr = bare.parse().ok()?;
    Some(address.to_canonical())
}
