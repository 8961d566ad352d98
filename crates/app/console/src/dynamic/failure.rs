//! The errors of requests about dynamic records.

use portolan_proto::Name;
use portolan_telemetry::admin::AdminResponse;

use crate::http::parameters::UrlParameterError;
use crate::text::display_name;

/// The reason why a request about dynamic records failed.
#[derive(Debug)]
pub(super) enum RecordFailure {
    /// The request is invalid.
    Parameter(UrlParameterError),
    /// The server cannot carry out the request.
    Server { status: u16, detail: String },
}

impl RecordFailure {
    pub(super) fn not_loaded(apex: &Name) -> Self {
        let apex = display_name(apex);
        Self::Server {
            status: 503,
            detail: format!("the zone {apex} is not loaded: run portolan status to see why"),
        }
    }

    /// Converts the failure to a response of the API.
    pub(super) fn into_response(self) -> AdminResponse {
        match self {
            Self::Parameter(error) => error.into_response(),
            Self::Server { status, detail } => AdminResponse::Problem { status, detail },
        }
    }
}

impl From<UrlParameterError> for RecordFailure {
    fn from(error: UrlParameterError) -> Self {
        Self::Parameter(error)
    }
}
