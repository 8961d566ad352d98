//! Values as Go prints them.

use crate::Fault;
use crate::budget::Budget;
use crate::budget::STEP;
use crate::value::Value;

/// Appends a value, taking the work off the budget as it goes: lists may share
/// their items, and be longer in print than in memory.
pub(crate) fn show(value: &Value, out: &mut String, budget: &mut Budget) -> Result<(), Fault> {
    match value {
        Value::List(list) => {
            out.push('[');
            for (place, item) in list.items.iter().enumerate() {
                if place > 0 {
                    out.push(' ');
                }
                show(item, out, budget)?;
            }
            out.push(']');
        }
        Value::Map(map) => {
            out.push_str("map[");
            for (place, (name, value)) in map.entries.iter().enumerate() {
                if place > 0 {
                    out.push(' ');
                }
                budget.spend(name.len())?;
                out.push_str(name);
                out.push(':');
                show(value, out, budget)?;
            }
            out.push(']');
        }
        scalar => {
            let text = scalar.text().unwrap_or_default();
            budget.spend(text.len())?;
            out.push_str(&text);
        }
    }
    budget.spend(STEP)
}
