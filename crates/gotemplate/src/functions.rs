//! Functions of Go and of Sprig, as Traefik has them. Those with `env` in their
//! name are the renderer's, and so is that `and` and `or` stop early.
//!
//! A function that is not here is not known, and neither is one with arguments
//! that it does not take.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeMap;

use crate::Fault;
use crate::budget::Budget;
use crate::budget::STEP;
use crate::format::show;
use crate::gaps::plain;
use crate::lex::parse_integer;
use crate::printf::printf;
use crate::value::Value;

/// What a function comes to; nothing if it is not known.
type Outcome = Result<Option<Value>, Fault>;

/// Calls a function.
pub(crate) fn call(name: &str, arguments: &[Value], budget: &mut Budget) -> Outcome {
    if let Some(value) = decide(name, arguments) {
        return Ok(Some(value));
    }
    if let Some(value) = compare(name, arguments) {
        return Ok(Some(value.into()));
    }
    if let Some(value) = seek(name, arguments, budget)? {
        return Ok(Some(value.into()));
    }
    if let Some(value) = gather(name, arguments, budget)? {
        return Ok(Some(value));
    }
    let texts: Option<Vec<Cow<'_, str>>> = arguments.iter().map(Value::text).collect();
    if let Some(texts) = texts {
        let texts: Vec<&str> = texts.iter().map(|text| &**text).collect();
        if let Some(value) = write(name, &texts, budget)? {
            return Ok(Some(value));
        }
    }
    let numbers: Option<Vec<i64>> = arguments.iter().map(Value::number).collect();
    let number = numbers.and_then(|numbers| calculate(name, &numbers));
    Ok(number.map(Value::Number))
}

/// Functions that take one of their arguments.
fn decide(name: &str, arguments: &[Value]) -> Option<Value> {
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
        ("first", [Value::List(list)]) => list.items.first().cloned().unwrap_or_default(),
        ("last", [Value::List(list)]) => list.items.last().cloned().unwrap_or_default(),
        ("get", [Value::Map(map), Value::Text(name)]) => match map.entries.get(&**name) {
            Some(value) => value.clone(),
            None => "".into(),
        },
        // CoreDNS's own: the text of a number, its base, its bits.
        ("parseInt", [text, Value::Number(base), Value::Number(bits)]) => {
            let text = text.text()?;
            let number = match u32::try_from(*base).ok()? {
                0 => parse_integer(&plain(&text))?,
                base @ 2..=36 => i64::from_str_radix(&plain(&text), base).ok()?,
                _ => return None,
            };
            let fits = matches!(bits, 0 | 64) || (1..64).contains(bits) && number >> bits == 0;
            (number >= 0 && fits).then_some(Value::Number(number))?
        }
        ("index", [value, keys @ ..]) => {
            let mut value = value;
            for key in keys {
                value = match (value, key) {
                    (Value::List(list), &Value::Number(place)) => {
                        list.items.get(usize::try_from(place).ok()?)?
                    }
                    (Value::Map(map), Value::Text(name)) => map.entries.get(&**name)?,
                    _ => return None,
                };
            }
            value.clone()
        }
        _ => return None,
    })
}

/// Functions that say yes or no.
fn compare(name: &str, arguments: &[Value]) -> Option<bool> {
    Some(match (name, arguments) {
        ("not" | "empty", [value]) => !value.is_true(),
        ("lt", [one, other]) => order(one, other)?.is_lt(),
        ("le", [one, other]) => order(one, other)?.is_le(),
        ("gt", [one, other]) => order(one, other)?.is_gt(),
        ("ge", [one, other]) => order(one, other)?.is_ge(),
        ("hasKey", [Value::Map(map), Value::Text(name)]) => map.entries.contains_key(&**name),
        ("contains", [part, text]) => plain(&text.text()?).contains(&*plain(&part.text()?)),
        ("hasPrefix", [part, text]) => plain(&text.text()?).starts_with(&*plain(&part.text()?)),
        ("hasSuffix", [part, text]) => plain(&text.text()?).ends_with(&*plain(&part.text()?)),
        _ => return None,
    })
}

/// Functions that say whether a value is among others.
fn seek(name: &str, arguments: &[Value], budget: &mut Budget) -> Result<Option<bool>, Fault> {
    let (value, others) = match (name, arguments) {
        ("eq", [value, others @ ..]) if !others.is_empty() => (value, others),
        ("ne", [value, others @ ..]) if others.len() == 1 => (value, others),
        ("has", [value, Value::List(list)]) => (value, &*list.items),
        _ => return Ok(None),
    };
    let is_wanted = name != "ne";
    for other in others {
        budget.spend(STEP + value.size() + other.size())?;
        if order(value, other) == Some(Ordering::Equal) {
            return Ok(Some(is_wanted));
        }
    }
    Ok(Some(!is_wanted))
}

/// The order of two values, of which neither is a list or a map.
fn order(one: &Value, other: &Value) -> Option<Ordering> {
    match (one, other) {
        (Value::Number(one), Value::Number(other)) => Some(one.cmp(other)),
        (one, other) => Some(plain(&one.text()?).cmp(&plain(&other.text()?))),
    }
}

/// Functions that make lists and maps, or a text of them.
fn gather(name: &str, arguments: &[Value], budget: &mut Budget) -> Outcome {
    Ok(match (name, arguments) {
        ("list" | "tuple", items) => {
            budget.spend(items.len() * STEP)?;
            Value::list(items.to_vec())
        }
        ("dict", pairs) if pairs.len() % 2 == 0 => {
            budget.spend(pairs.len() * STEP)?;
            let pairs = pairs.chunks_exact(2);
            let entries: Option<BTreeMap<String, Value>> = pairs
                .map(|pair| Some((pair.first()?.text()?.into_owned(), pair.last()?.clone())))
                .collect();
            entries.and_then(Value::map)
        }
        ("until", [end]) => match end.number() {
            Some(end) => count(0, end, end.signum(), budget)?,
            None => None,
        },
        (
            "untilStep",
            [
                Value::Number(begin),
                Value::Number(end),
                Value::Number(step),
            ],
        ) => count(*begin, *end, *step, budget)?,
        // Traefik's own `split` has Go's order of arguments, not Sprig's.
        ("split", [text, separator]) | ("splitList", [separator, text]) => {
            let (Some(text), Some(separator)) = (text.text(), separator.text()) else {
                return Ok(None);
            };
            budget.spend(text.len() * STEP)?;
            Value::list(text.split(&*separator).map(Value::from).collect())
        }
        ("join", [separator, Value::List(list)]) => {
            let separator = separator.text().unwrap_or_default();
            let mut text = String::new();
            for (place, item) in list.items.iter().enumerate() {
                if place > 0 {
                    budget.spend(separator.len())?;
                    text.push_str(&separator);
                }
                show(item, &mut text, budget)?;
            }
            Some(text.into())
        }
        ("len", [Value::List(list)]) => length(list.items.len()),
        ("len", [Value::Map(map)]) => length(map.entries.len()),
        ("len", [Value::Text(text)]) => length(plain(text).len()),
        ("print", values) => {
            let mut text = String::new();
            let mut before = None;
            for value in values {
                let is_text = matches!(value, Value::Text(_));
                if before == Some(false) && !is_text {
                    text.push(' ');
                }
                show(value, &mut text, budget)?;
                before = Some(is_text);
            }
            Some(text.into())
        }
        ("printf", [Value::Text(format), values @ ..]) => {
            printf(format, values, budget)?.map(Value::from)
        }
        _ => None,
    })
}

/// Functions of texts.
fn write(name: &str, texts: &[&str], budget: &mut Budget) -> Outcome {
    let text = match (name, texts) {
        ("toString", [text]) => (*text).to_owned(),
        ("lower", [text]) => text.to_lowercase(),
        ("upper", [text]) => text.to_uppercase(),
        ("title", [text]) => title(text),
        ("trim", [text]) => text.trim().to_owned(),
        ("trimAll", [all, text]) => text.trim_matches(|c| all.contains(c)).to_owned(),
        ("trimPrefix", [part, text]) => text.strip_prefix(part).unwrap_or(text).to_owned(),
        ("trimSuffix", [part, text]) => text.strip_suffix(part).unwrap_or(text).to_owned(),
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
        // Traefik's: what is neither letter nor digit becomes one hyphen.
        ("normalize", [text]) => {
            let words = text.split(|c: char| !c.is_alphanumeric() && !crate::is_mark(c));
            let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
            words.join("-")
        }
        _ => return Ok(None),
    };
    Ok(Some(text.into()))
}

/// Functions of numbers. What has no result is unknown.
fn calculate(name: &str, numbers: &[i64]) -> Option<i64> {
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

/// Numbers from one up to another, which is not among them.
fn count(begin: i64, end: i64, step: i64, budget: &mut Budget) -> Outcome {
    let mut numbers = Vec::new();
    let mut next = begin;
    while (step > 0 && next < end) || (step < 0 && next > end) {
        budget.spend(STEP)?;
        numbers.push(next.into());
        match next.checked_add(step) {
            Some(after) => next = after,
            None => break,
        }
    }
    Ok(Value::list(numbers))
}

/// A length as a value.
fn length(length: usize) -> Option<Value> {
    i64::try_from(length).ok().map(Value::Number)
}

/// A text whose words begin with capitals.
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

/// Texts within quotes.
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
