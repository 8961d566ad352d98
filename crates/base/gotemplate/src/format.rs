//! Formatting of values in Go's default format.

use crate::TemplateErrorKind;
use crate::budget::{RenderBudget, STEP_COST};
use crate::value::TemplateValue;

/// Appends the text of a template value, charging the render budget as it goes, because lists may
/// share items and print far larger than they are in memory.
pub(crate) fn write_value(
    value: &TemplateValue,
    out: &mut String,
    budget: &mut RenderBudget,
) -> Result<(), TemplateErrorKind> {
    match value {
        TemplateValue::List(list) => {
            out.push('[');
            for (index, item) in list.items.iter().enumerate() {
                if index > 0 {
                    out.push(' ');
                }
                write_value(item, out, budget)?;
            }
            out.push(']');
        }
        TemplateValue::Map(map) => {
            out.push_str("map[");
            for (index, (name, value)) in map.entries.iter().enumerate() {
                if index > 0 {
                    out.push(' ');
                }
                budget.spend(name.len())?;
                out.push_str(name);
                out.push(':');
                write_value(value, out, budget)?;
            }
            out.push(']');
        }
        scalar => {
            let text = scalar.text().unwrap_or_default();
            budget.spend(text.len())?;
            out.push_str(&text);
        }
    }
    budget.spend(STEP_COST)
}
