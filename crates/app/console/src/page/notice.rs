//! The result of a form, as the next page shows it.

use portolan_inspection::text::capitalize;

/// The result of a form.
#[derive(Clone, Debug, Default)]
pub struct Notice {
    /// The sentences to show.
    pub text: String,
    /// Whether the change failed or has less effect than was asked for.
    pub is_problem: bool,
    /// The form that takes the change back, or that insists on it.
    pub form: Option<NoticeForm>,
}

/// A form with one button and hidden fields.
#[derive(Clone, Debug)]
pub struct NoticeForm {
    /// The text of the button.
    pub label: &'static str,
    /// The page that receives the form.
    pub page: &'static str,
    /// The names and values of the fields.
    pub fields: Vec<(&'static str, String)>,
}

impl Notice {
    /// Creates the notice of a change that has worked, and cannot be undone.
    pub fn success(text: String) -> Self {
        Self {
            text,
            ..Self::default()
        }
    }

    /// Creates the notice of a change that was refused, from the message of its error.
    pub fn refusal(message: &str) -> Self {
        Self {
            text: format!("{}.", capitalize(message.trim_end_matches('.'))),
            is_problem: true,
            form: None,
        }
    }
}
