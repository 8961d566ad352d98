//! Go's `printf`: `%[flags][width][.precision][[index]]verb`.

use std::fmt::Write as _;
use std::iter::repeat_n;

use crate::TemplateErrorKind;
use crate::budget::{RenderBudget, STEP_COST};
use crate::format::write_value;
use crate::gaps::is_marker;
use crate::value::TemplateValue;

/// Formats values like Go's `Sprintf`. Returns `None` if the format does not match them, where Go
/// would print an error marker such as `%!d(string=a)`.
pub(crate) fn printf(
    format: &str,
    values: &[TemplateValue],
    budget: &mut RenderBudget,
) -> Result<Option<String>, TemplateErrorKind> {
    let mut text = String::new();
    let mut reader = PrintfFormatReader {
        rest: format,
        values,
        next: 0,
        is_indexed: false,
    };
    while let Some((before, after)) = reader.rest.split_once('%') {
        text.push_str(before);
        reader.rest = after;
        if reader.consume('%') {
            text.push('%');
            continue;
        }
        let Some((spec, value)) = reader.spec() else {
            return Ok(None);
        };
        if !spec.write(value, &mut text, budget)? {
            return Ok(None);
        }
    }
    text.push_str(reader.rest);
    Ok((reader.is_indexed || reader.next == values.len()).then_some(text))
}

/// A cursor over a format string and its arguments.
struct PrintfFormatReader<'a> {
    rest: &'a str,
    values: &'a [TemplateValue],
    /// The index of the next argument.
    next: usize,
    /// Whether the format chooses arguments by index, and so need not use all of them.
    is_indexed: bool,
}

/// The flags, width, precision and verb of one `%` directive.
struct PrintfSpec<'a> {
    /// Any of `-`, `0`, `+`, `#` and space.
    flags: &'a str,
    /// Whether the value is left-aligned, so that the padding follows it.
    is_left: bool,
    /// The minimum number of characters.
    width: usize,
    /// The maximum length of a text, or the minimum number of digits.
    precision: Option<usize>,
    verb: char,
}

impl<'a> PrintfFormatReader<'a> {
    /// Parses the directive after a `%`, and consumes the argument that it formats.
    fn spec(&mut self) -> Option<(PrintfSpec<'a>, &'a TemplateValue)> {
        let flags = self.span(|c| "-0+# ".contains(c));
        let width = self.count()?.unwrap_or(0);
        let mut precision = None;
        if self.consume('.') {
            precision = usize::try_from(self.count()?.unwrap_or(0)).ok();
        }
        self.index()?;
        let verb = self.rest.chars().next()?;
        self.consume(verb);
        let spec = PrintfSpec {
            flags,
            is_left: flags.contains('-') || width < 0,
            width: usize::try_from(width.unsigned_abs()).ok()?,
            precision,
            verb,
        };
        Some((spec, self.value()?))
    }

    /// Reads an optional width or precision: digits, or `*` for the next argument.
    fn count(&mut self) -> Option<Option<i64>> {
        self.index()?;
        if self.consume('*') {
            return self.value()?.number().map(Some);
        }
        match self.span(|c| c.is_ascii_digit()) {
            "" => Some(None),
            digits => digits.parse().ok().map(Some),
        }
    }

    /// Reads an optional `[n]`, which chooses the next argument.
    fn index(&mut self) -> Option<()> {
        if self.consume('[') {
            let index: usize = self.span(|c| c.is_ascii_digit()).parse().ok()?;
            self.next = index.checked_sub(1)?;
            self.is_indexed = true;
            return self.consume(']').then_some(());
        }
        Some(())
    }

    fn value(&mut self) -> Option<&'a TemplateValue> {
        let value = self.values.get(self.next)?;
        self.next += 1;
        Some(value)
    }

    fn consume(&mut self, wanted: char) -> bool {
        let after = self.rest.strip_prefix(wanted);
        self.rest = after.unwrap_or(self.rest);
        after.is_some()
    }

    fn span(&mut self, is_wanted: impl Fn(char) -> bool) -> &'a str {
        let after = self.rest.trim_start_matches(is_wanted);
        let span = self.rest.strip_suffix(after).unwrap_or_default();
        self.rest = after;
        span
    }
}

impl PrintfSpec<'_> {
    /// Appends a value, and returns whether the verb applies to it.
    fn write(
        &self,
        value: &TemplateValue,
        out: &mut String,
        budget: &mut RenderBudget,
    ) -> Result<bool, TemplateErrorKind> {
        budget.spend(STEP_COST + value.size())?;
        budget.spend(self.width)?;
        let formatted = match (value, self.verb) {
            // The verb and the width apply to each item.
            (TemplateValue::List(list), _) => {
                out.push('[');
                for (index, item) in list.items.iter().enumerate() {
                    out.extend((index > 0).then_some(' '));
                    if !self.write(item, out, budget)? {
                        return Ok(false);
                    }
                }
                out.push(']');
                return Ok(true);
            }
            (TemplateValue::Text(text), _) => self.text(text),
            (TemplateValue::Number(number), _) => {
                budget.spend(self.precision.unwrap_or(0))?;
                self.number(*number)
            }
            (_, 'v') | (TemplateValue::Bool(_), 't') => {
                let mut formatted = String::new();
                write_value(value, &mut formatted, budget)?;
                Some(formatted)
            }
            _ => None,
        };
        let Some(formatted) = formatted else {
            return Ok(false);
        };
        budget.spend(formatted.len())?;
        // Go pads texts with zeros as well. The zeros of a number follow its sign.
        let is_number = matches!(value, TemplateValue::Number(_)) && self.verb != 'c';
        let has_zeros = self.has_zeros() && !is_number;
        let missing = self.width.saturating_sub(formatted.chars().count());
        let (before, after) = if self.is_left {
            (0, missing)
        } else {
            (missing, 0)
        };
        out.extend(repeat_n(if has_zeros { '0' } else { ' ' }, before));
        out.push_str(&formatted);
        out.extend(repeat_n(' ', after));
        Ok(true)
    }

    fn text(&self, text: &str) -> Option<String> {
        let limit = self.precision.unwrap_or(usize::MAX);
        let short: String = text.chars().take(limit).collect();
        match self.verb {
            'q' if self.has('#') && !short.contains(|c: char| c == '`' || c.is_control()) => {
                Some(format!("`{short}`"))
            }
            'q' => Some(quoted(&short)),
            'v' if self.has('#') => Some(quoted(&short)),
            's' | 'v' => Some(short),
            // The bytes of an unresolved value are unknown.
            'x' | 'X' if !text.contains(is_marker) => {
                let mut digits = String::new();
                for (index, byte) in text.bytes().take(limit).enumerate() {
                    if index > 0 && self.has(' ') {
                        digits.push(' ');
                    }
                    if self.has('#') && (index == 0 || self.has(' ')) {
                        digits.push_str("0x");
                    }
                    // Writing to a string does not fail.
                    let _ = write!(digits, "{byte:02x}");
                }
                Some(self.in_case(digits))
            }
            _ => None,
        }
    }

    fn number(&self, number: i64) -> Option<String> {
        let magnitude = number.unsigned_abs();
        let (prefix, digits) = match self.verb {
            'd' | 'v' => ("", magnitude.to_string()),
            'b' => ("0b", format!("{magnitude:b}")),
            'o' => ("0", format!("{magnitude:o}")),
            'x' | 'X' => ("0x", format!("{magnitude:x}")),
            'c' => return char::from_u32(number.try_into().ok()?).map(String::from),
            _ => return None,
        };
        let sign = match number {
            ..0 => "-",
            _ if self.has('+') && self.verb != 'v' => "+",
            _ if self.has(' ') => " ",
            _ => "",
        };
        let min_digits = match self.precision {
            Some(0) if number == 0 => return Some(String::new()),
            Some(precision) => precision,
            None if self.has_zeros() => self.width.saturating_sub(sign.len()),
            None => 0,
        };
        let digits = "0".repeat(min_digits.saturating_sub(digits.len())) + &digits;
        let has_prefix = self.has('#') && !(self.verb == 'o' && digits.starts_with('0'));
        let prefix = if has_prefix { prefix } else { "" };
        Some(self.in_case(format!("{sign}{prefix}{digits}")))
    }

    fn in_case(&self, text: String) -> String {
        match self.verb {
            'X' => text.to_ascii_uppercase(),
            _ => text,
        }
    }

    fn has(&self, flag: char) -> bool {
        self.flags.contains(flag)
    }

    fn has_zeros(&self) -> bool {
        self.has('0') && !self.is_left
    }
}

/// Quotes and escapes a string, leaving intact the marker characters that stand for unresolved
/// values.
fn quoted(text: &str) -> String {
    let mut out = String::from('"');
    for c in text.chars() {
        match c {
            _ if c == '\'' || is_marker(c) => out.push(c),
            _ => out.extend(c.escape_debug()),
        }
    }
    out.push('"');
    out
}
