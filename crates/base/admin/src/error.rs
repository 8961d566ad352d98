//! The errors of requests to the API.

use std::fmt::Display;

use portolan_memory::NotEnoughMemory;
use portolan_state::SettingsError;

use crate::route::AdminResponse;

/// The reason why a request was not carried out.
#[derive(Debug)]
pub enum RequestError {
    /// The request is invalid.
    Parameter(UrlParameterError),
    /// The server cannot carry out the request.
    Server {
        /// The HTTP status.
        status: u16,
        /// The message for the client.
        detail: String,
    },
}

/// An invalid or missing parameter in a query string.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UrlParameterError {
    /// The name of the offending parameter, or `None` if no given parameter is at fault.
    pub parameter: Option<String>,
    /// The error message for the client.
    pub detail: String,
    /// The error message for the user of a form, who does not know the names of its fields.
    pub sentence: String,
}

impl RequestError {
    /// Converts the error to a response of the API.
    pub fn into_response(self) -> AdminResponse {
        match self {
            Self::Parameter(UrlParameterError {
                parameter, detail, ..
            }) => AdminResponse::BadParameter {
                name: parameter,
                detail,
            },
            Self::Server { status, detail } => AdminResponse::Problem { status, detail },
        }
    }

    /// Like [`Self::into_parts`], but with the message for the user of a form.
    pub fn into_sentence(self) -> (u16, String) {
        match self {
            Self::Parameter(error) => (400, error.sentence),
            Self::Server { status, detail } => (status, detail),
        }
    }

    /// Returns the HTTP status and the message, for a page.
    pub fn into_parts(self) -> (u16, String) {
        match self {
            Self::Parameter(error) => (400, error.detail),
            Self::Server { status, detail } => (status, detail),
        }
    }
}

/// Returns the error for a request that the server cannot carry out.
pub fn failure(status: u16, detail: impl Display) -> RequestError {
    let detail = detail.to_string();
    RequestError::Server { status, detail }
}

impl From<UrlParameterError> for RequestError {
    fn from(error: UrlParameterError) -> Self {
        Self::Parameter(error)
    }
}

impl From<NotEnoughMemory> for RequestError {
    fn from(error: NotEnoughMemory) -> Self {
        failure(507, error)
    }
}

impl From<SettingsError> for RequestError {
    fn from(error: SettingsError) -> Self {
        Self::Server {
            status: 507,
            detail: error.to_string(),
        }
    }
}

impl UrlParameterError {
    /// Creates the error for an invalid value of `parameter`, with a message that makes sense on
    /// its own, such as `choose at least one day`.
    pub fn new(parameter: &str, message: impl Into<String>) -> Self {
        let parameter = format!("{parameter:.48}");
        let sentence = message.into();
        Self {
            detail: format!("{parameter}: {sentence}"),
            parameter: Some(parameter),
            sentence,
        }
    }

    /// Creates an error whose message has `parameter` as its subject, such as `is missing`.
    pub fn predicate(parameter: &str, predicate: impl Display) -> Self {
        Self {
            sentence: format!("{parameter:.48} {predicate}"),
            ..Self::new(parameter, predicate.to_string())
        }
    }

    /// Creates an error for which no single parameter is at fault.
    pub fn general(message: impl Into<String>) -> Self {
        let detail = message.into();
        Self {
            parameter: None,
            sentence: detail.clone(),
            detail,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sentence_names_the_parameter_only_as_its_subject() {
        let sentence = |error: UrlParameterError| RequestError::from(error).into_sentence().1;
        let missing = UrlParameterError::predicate("name", "is missing");
        assert_eq!(sentence(missing), "name is missing");
        let unusable = UrlParameterError::new("source", "cannot download this list");
        assert_eq!(sentence(unusable), "cannot download this list");
    }
}
