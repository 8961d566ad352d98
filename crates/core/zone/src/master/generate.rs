//! BIND's `$GENERATE` directive, which produces a series of records that differ by a number.

use super::entry::MasterFileToken;
use super::{ParseErrorKind, time};

/// The range of numbers that a `$GENERATE` directive iterates over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct GenerateDirectiveRange {
    start: u32,
    /// The inclusive upper bound.
    end: u32,
    step: u32,
}

impl GenerateDirectiveRange {
    /// Reads `START-END` or `START-END/STEP`.
    pub(crate) fn read(token: &MasterFileToken<'_>) -> Result<Self, ParseErrorKind> {
        let text = token.ascii();
        let read = || {
            let (range, step) = text.split_once('/').unwrap_or((text, "1"));
            let (start, end) = range.split_once('-')?;
            let [start, end, step] = [start, end, step].map(time::number);
            Some(Self {
                start: start?,
                end: end?,
                step: step?,
            })
        };
        read()
            .filter(|range| range.start <= range.end && range.step > 0)
            .ok_or_else(|| {
                ParseErrorKind::Expected("a range such as 1-20 or 0-254/2", token.excerpt())
            })
    }

    pub(crate) fn count(self) -> usize {
        let steps = (self.end - self.start) / self.step;
        usize::try_from(steps).map_or(usize::MAX, |steps| steps.saturating_add(1))
    }

    pub(crate) fn numbers(self) -> impl Iterator<Item = u32> {
        let mut next = Some(self.start);
        std::iter::from_fn(move || {
            let number = next.filter(|number| *number <= self.end)?;
            next = number.checked_add(self.step);
            Some(number)
        })
    }
}

/// Appends `template` to `out` with each `$` replaced by `number`. `${offset,width,base}` controls
/// the format; `$$` and `\$` are a literal dollar sign.
pub(crate) fn expand(
    template: &[u8],
    number: u32,
    out: &mut Vec<u8>,
) -> Result<(), ParseErrorKind> {
    let mut rest = template;
    while let Some((&octet, tail)) = rest.split_first() {
        rest = tail;
        match (octet, tail) {
            (b'\\', [b'$', tail @ ..]) | (b'$', [b'$', tail @ ..]) => {
                out.push(b'$');
                rest = tail;
            }
            (b'\\', [next, tail @ ..]) => {
                out.extend_from_slice(&[octet, *next]);
                rest = tail;
            }
            (b'$', [b'{', tail @ ..]) => {
                let end = tail.iter().position(|octet| *octet == b'}');
                let form = end
                    .and_then(|end| str::from_utf8(tail.get(..end)?).ok())
                    .ok_or(ParseErrorKind::BadModifier)?;
                let text = apply_modifier(form, number).ok_or(ParseErrorKind::BadModifier)?;
                out.extend_from_slice(text.as_bytes());
                rest = tail.get(form.len() + 1..).unwrap_or_default();
            }
            (b'$', _) => out.extend_from_slice(number.to_string().as_bytes()),
            _ => out.push(octet),
        }
    }
    Ok(())
}

/// Formats `number` according to the modifier `offset,width,base`. Returns `None` if the modifier
/// is invalid.
fn apply_modifier(form: &str, number: u32) -> Option<String> {
    let mut parts = form.split(',');
    let offset: i64 = parts.next()?.trim().parse::<i32>().ok()?.into();
    let width: usize = match parts.next() {
        Some(width) => time::number(width.trim()).filter(|width| *width <= MAX_WIDTH)?,
        None => 0,
    };
    let base = parts.next().map_or("d", str::trim);
    let number = i64::from(number) + offset;
    if parts.next().is_some() {
        return None;
    }
    if base == "d" {
        return Some(format!("{number:0width$}"));
    }
    let number = u32::try_from(number).ok()?;
    Some(match base {
        "o" => format!("{number:0width$o}"),
        "x" => format!("{number:0width$x}"),
        "X" => format!("{number:0width$X}"),
        "n" => nibbles(&format!("{number:x}"), width),
        "N" => nibbles(&format!("{number:X}"), width),
        _ => return None,
    })
}

/// Reverses hexadecimal digits and separates them with dots, as in IPv6 reverse zones. `width`
/// includes the dots.
fn nibbles(digits: &str, width: usize) -> String {
    let mut out = String::new();
    let mut digits = digits.chars().rev();
    loop {
        let digit = digits.next();
        if digit.is_none() && out.len() >= width {
            return out;
        }
        if !out.is_empty() {
            out.push('.');
            if digit.is_none() && out.len() >= width {
                return out;
            }
        }
        out.push(digit.unwrap_or('0'));
    }
}

/// The maximum width of a formatted number, which is the longest that fits in a name.
const MAX_WIDTH: usize = 253;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dollar_signs_are_replaced_by_the_number() {
        for (template, expected) in [
            ("host-$", Some("host-10")),
            ("$.$", Some("10.10")),
            ("a${3}", Some("a13")),
            ("a${-3,3}", Some("a007")),
            ("a${0,4,x}", Some("a000a")),
            ("a${0,0,X}", Some("aA")),
            ("a${0,2,o}", Some("a12")),
            ("${0,3,n}", Some("a.0")),
            ("$$ \\$ \\.", Some("$ $ \\.")),
            ("${-11}", Some("-1")),
            ("${-11,0,x}", None),
            ("${0", None),
            ("${x}", None),
            ("${0,999}", None),
        ] {
            let mut out = Vec::new();
            let done = expand(template.as_bytes(), 10, &mut out);
            let found = done.ok().map(|()| String::from_utf8(out).unwrap());
            assert_eq!(found.as_deref(), expected, "{template}");
        }
    }
}
