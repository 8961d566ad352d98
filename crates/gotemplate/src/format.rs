//! Values as Go prints them.

use crate::TemplateErrorKind;
use crate::budget::RenderBudget;
use crate::budget::STEP_COST;
use crate::value::TemplateValue;

/// Appends a value, taking the work off the budget as it goes: lists may share
/// their items, and be longer in print than in memory.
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
