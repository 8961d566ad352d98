//! The Go and Sprig template functions that Traefik offers. The renderer implements the functions
//! with `env` in their name, and the short-circuiting of `and` and `or`.
//!
//! Any other function, or a call with unsupported arguments, has an unknown result.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeMap;

use crate::TemplateErrorKind;
use crate::budget::{RenderBudget, STEP_COST};
use crate::format::write_value;
use crate::gaps::strip_markers;
use crate::lex::parse_integer;
use crate::printf::printf;
use crate::value::TemplateValue;

/// The result of calling a template function. `Ok(None)` means that its value cannot be determined.
type FunctionCallResult = Result<Option<TemplateValue>, TemplateErrorKind>;

pub(crate) fn call(
    name: &str,
    arguments: &[TemplateValue],
    budget: &mut RenderBudget,
) -> FunctionCallResult {
    if let Some(value) = call_selector(name, arguments) {
        return Ok(Some(value));
    }
    if let Some(value) = call_predicate(name, arguments) {
        return Ok(Some(value.into()));
    }
    if let Some(value) = call_membership(name, arguments, budget)? {
        return Ok(Some(value.into()));
    }
    if let Some(value) = call_collection(name, arguments, budget)? {
        return Ok(Some(value));
    }
    let texts: Option<Vec<Cow<'_, str>>> = arguments.iter().map(TemplateValue::text).collect();
    if let Some(texts) = texts {
        let texts: Vec<&str> = texts.iter().map(|text| &**text).collect();
        if let Some(value) = call_string(name, &texts, budget)? {
            return Ok(Some(value));
        }
    }
    let numbers: Option<Vec<i64>> = arguments.iter().map(TemplateValue::number).collect();
    let number = numbers.and_then(|numbers| call_arithmetic(name, &numbers));
    Ok(number.map(TemplateValue::Number))
}

/// Evaluates the functions that select one of their arguments or an element of one.
fn call_selector(name: &str, arguments: &[TemplateValue]) -> Option<TemplateValue> {
    Some(match (name, arguments) {
        ("default", [otherwise, value]) if !value.is_true() => otherwise.clone(),
        ("default", [_, value]) => value.clone(),
        ("and", [.., last]) => arguments
            .iter()
            .find(|value| !value.is_true())
            .unwrap_or(last)
            .clone(),
        ("or" | "coalesce", [.., last]) => arguments
            .iter()
            .find(|value| value.is_true())
            .unwrap_or(last)
            .clone(),
        ("ternary", [yes, _, value]) if value.is_true() => yes.clone(),
        ("ternary", [_, no, _]) => no.clone(),
        ("first", [TemplateValue::List(list)]) => list.items.first().cloned().unwrap_or_default(),
        ("last", [TemplateValue::List(list)]) => list.items.last().cloned().unwrap_or_default(),
        ("get", [TemplateValue::Map(map), TemplateValue::Text(name)]) => {
            match map.entries.get(&**name) {
                Some(value) => value.clone(),
                None => "".into(),
            }
        }
        // A CoreDNS extension. The arguments are the text, the base and the bit size.
        (
            "parseInt",
            [
                text,
                TemplateValue::Number(base),
                TemplateValue::Number(bits),
            ],
        ) => {
            let text = text.text()?;
            let number = match u32::try_from(*base).ok()? {
                0 => parse_integer(&strip_markers(&text))?,
                base @ 2..=36 => i64::from_str_radix(&strip_markers(&text), base).ok()?,
                _ => return None,
            };
            let fits = matches!(bits, 0 | 64) || (1..64).contains(bits) && number >> bits == 0;
            (number >= 0 && fits).then_some(TemplateValue::Number(number))?
        }
        ("index", [value, keys @ ..]) => {
            let mut value = value;
            for key in keys {
                value = match (value, key) {
                    (TemplateValue::List(list), &TemplateValue::Number(index)) => {
                        list.items.get(usize::try_from(index).ok()?)?
                    }
                    (TemplateValue::Map(map), TemplateValue::Text(name)) => {
                        map.entries.get(&**name)?
                    }
                    _ => return None,
                };
            }
            value.clone()
        }
        _ => return None,
    })
}

/// Evaluates the functions that return a boolean.
fn call_predicate(name: &str, arguments: &[TemplateValue]) -> Option<bool> {
    Some(match (name, arguments) {
        ("not" | "empty", [value]) => !value.is_true(),
        ("lt", [one, other]) => order(one, other)?.is_lt(),
        ("le", [one, other]) => order(one, other)?.is_le(),
        ("gt", [one, other]) => order(one, other)?.is_gt(),
        ("ge", [one, other]) => order(one, other)?.is_ge(),
        ("hasKey", [TemplateValue::Map(map), TemplateValue::Text(name)]) => {
            map.entries.contains_key(&**name)
        }
        ("contains", [part, text]) => {
            strip_markers(&text.text()?).contains(&*strip_markers(&part.text()?))
        }
        ("hasPrefix", [part, text]) => {
            strip_markers(&text.text()?).starts_with(&*strip_markers(&part.text()?))
        }
        ("hasSuffix", [part, text]) => {
            strip_markers(&text.text()?).ends_with(&*strip_markers(&part.text()?))
        }
        _ => return None,
    })
}

/// Evaluates `eq`, `ne` and `has`, which test whether a value is among others.
fn call_membership(
    name: &str,
    arguments: &[TemplateValue],
    budget: &mut RenderBudget,
) -> Result<Option<bool>, TemplateErrorKind> {
    let (value, others) = match (name, arguments) {
        ("eq", [value, others @ ..]) if !others.is_empty() => (value, others),
        ("ne", [value, others @ ..]) if others.len() == 1 => (value, others),
        ("has", [value, TemplateValue::List(list)]) => (value, &*list.items),
        _ => return Ok(None),
    };
    let is_wanted = name != "ne";
    for other in others {
        budget.spend(STEP_COST + value.size() + other.size())?;
        if order(value, other) == Some(Ordering::Equal) {
            return Ok(Some(is_wanted));
        }
    }
    Ok(Some(!is_wanted))
}

/// Compares two scalars. Returns `None` if either is not a scalar.
fn order(one: &TemplateValue, other: &TemplateValue) -> Option<Ordering> {
    match (one, other) {
        (TemplateValue::Number(one), TemplateValue::Number(other)) => Some(one.cmp(other)),
        (one, other) => Some(strip_markers(&one.text()?).cmp(&strip_markers(&other.text()?))),
    }
}

/// Evaluates the functions that build, measure or print lists and maps.
fn call_collection(
    name: &str,
    arguments: &[TemplateValue],
    budget: &mut RenderBudget,
) -> FunctionCallResult {
    Ok(match (name, arguments) {
        ("list" | "tuple", items) => {
            budget.spend(items.len() * STEP_COST)?;
            TemplateValue::list(items.to_vec())
        }
        ("dict", pairs) if pairs.len() % 2 == 0 => {
            budget.spend(pairs.len() * STEP_COST)?;
            let (pairs, _) = pairs.as_chunks();
            let entries: Option<BTreeMap<String, TemplateValue>> = pairs
                .iter()
                .map(|[key, value]| Some((key.text()?.into_owned(), value.clone())))
                .collect();
            entries.and_then(TemplateValue::map)
        }
        ("until", [end]) => match end.number() {
            Some(end) => number_range(0, end, end.signum(), budget)?,
            None => None,
        },
        (
            "untilStep",
            [
                TemplateValue::Number(begin),
                TemplateValue::Number(end),
                TemplateValue::Number(step),
            ],
        ) => number_range(*begin, *end, *step, budget)?,
        // Traefik's own `split` has Go's order of arguments, not Sprig's.
        ("split", [text, separator]) | ("splitList", [separator, text]) => {
            let (Some(text), Some(separator)) = (text.text(), separator.text()) else {
                return Ok(None);
            };
            budget.spend(text.len() * STEP_COST)?;
            TemplateValue::list(text.split(&*separator).map(TemplateValue::from).collect())
        }
        ("join", [separator, TemplateValue::List(list)]) => {
            let separator = separator.text().unwrap_or_default();
            let mut text = String::new();
            for (index, item) in list.items.iter().enumerate() {
                if index > 0 {
                    budget.spend(separator.len())?;
                    text.push_str(&separator);
                }
                write_value(item, &mut text, budget)?;
            }
            Some(text.into())
        }
        ("len", [TemplateValue::List(list)]) => length(list.items.len()),
        ("len", [TemplateValue::Map(map)]) => length(map.entries.len()),
        ("len", [TemplateValue::Text(text)]) => length(strip_markers(text).len()),
        ("print", values) => {
            let mut text = String::new();
            let mut before = None;
            for value in values {
                let is_text = matches!(value, TemplateValue::Text(_));
                if before == Some(false) && !is_text {
                    text.push(' ');
                }
                write_value(value, &mut text, budget)?;
                before = Some(is_text);
            }
            Some(text.into())
        }
        ("printf", [TemplateValue::Text(format), values @ ..]) => {
            printf(format, values, budget)?.map(TemplateValue::from)
        }
        _ => None,
    })
}

/// Evaluates the string functions.
fn call_string(name: &str, texts: &[&str], budget: &mut RenderBudget) -> FunctionCallResult {
    let text = match (name, texts) {
        ("toString", [text]) => (*text).to_owned(),
        ("lower", [text]) => text.to_lowercase(),
        ("upper", [text]) => text.to_uppercase(),
        ("title", [text]) => title(text),
        ("trim", [text]) => text.trim().to_owned(),
        ("trimAll", [all, text]) => text.trim_matches(|c| all.contains(c)).to_owned(),
        ("trimPrefix", [part, text]) => text.trim_prefix(part).to_owned(),
        ("trimSuffix", [part, text]) => text.trim_suffix(part).to_owned(),
        ("nospace", [text]) => text.replace(char::is_whitespace, ""),
        ("quote", texts) => quoted(texts, '"'),
        ("squote", texts) => quoted(texts, '\''),
        ("cat", texts) => texts.join(" "),
        ("replace", [old, new, text]) => {
            budget.spend(text.matches(old).count().saturating_mul(new.len()))?;
            text.replace(old, new)
        }
        ("repeat", [count, text]) => {
            let count = count.parse().unwrap_or(0);
            budget.spend(text.len().saturating_mul(count))?;
            text.repeat(count)
        }
        ("trunc", [length, text]) => match length.parse() {
            Ok(length) => text.chars().take(length).collect(),
            Err(_) => return Ok(None),
        },
        // A Traefik extension: each run of non-alphanumeric characters becomes one hyphen.
        ("normalize", [text]) => {
            let words: Vec<&str> = text
                .split(|c: char| !c.is_alphanumeric() && !crate::is_marker(c))
                .filter(|word| !word.is_empty())
                .collect();
            words.join("-")
        }
        _ => return Ok(None),
    };
    Ok(Some(text.into()))
}

/// Evaluates the arithmetic functions. Overflow and division by zero return `None`.
fn call_arithmetic(name: &str, numbers: &[i64]) -> Option<i64> {
    let fold = |step: fn(i64, i64) -> Option<i64>| {
        let (first, others) = numbers.split_first()?;
        others.iter().try_fold(*first, |all, &next| step(all, next))
    };
    match name {
        "add" => fold(i64::checked_add),
        "mul" => fold(i64::checked_mul),
        "sub" if numbers.len() == 2 => fold(i64::checked_sub),
        "div" if numbers.len() == 2 => fold(i64::checked_div),
        "mod" if numbers.len() == 2 => fold(i64::checked_rem),
        "add1" if numbers.len() == 1 => numbers.first()?.checked_add(1),
        "int" | "int64" | "atoi" if numbers.len() == 1 => numbers.first().copied(),
        "max" => numbers.iter().max().copied(),
        "min" => numbers.iter().min().copied(),
        _ => None,
    }
}

/// Builds the list of numbers from `begin` up to, but excluding, `end`.
fn number_range(begin: i64, end: i64, step: i64, budget: &mut RenderBudget) -> FunctionCallResult {
    let mut numbers = Vec::new();
    let mut next = begin;
    while (step > 0 && next < end) || (step < 0 && next > end) {
        budget.spend(STEP_COST)?;
        numbers.push(next.into());
        match next.checked_add(step) {
            Some(after) => next = after,
            None => break,
        }
    }
    Ok(TemplateValue::list(numbers))
}

fn length(length: usize) -> Option<TemplateValue> {
    i64::try_from(length).ok().map(TemplateValue::Number)
}

/// Capitalizes the first letter of each word.
fn title(text: &str) -> String {
    let mut titled = String::with_capacity(text.len());
    let mut begins = true;
    for c in text.chars() {
        if begins {
            titled.extend(c.to_uppercase());
        } else {
            titled.push(c);
        }
        begins = c.is_whitespace();
    }
    titled
}

/// Quotes each text and joins them with spaces.
fn quoted(texts: &[&str], quote: char) -> String {
    let texts: Vec<String> = texts
        .iter()
        .map(|text| {
            let text = match quote {
                '"' => text.replace('\\', "\\\\").replace('"', "\\\""),
                _ => (*text).to_owned(),
            };
            format!("{quote}{text}{quote}")
        })
        .collect();
    texts.join(" ")
}
