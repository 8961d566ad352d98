//! Text that the problem reports of several directives share.

use portolan_proto::Name;
use portolan_tsig::TsigVerifyError;

/// Returns the label under which problems with a name or zone are reported: the name without its
/// final dot.
pub(crate) fn subject(name: &Name) -> String {
    if name.is_root() {
        name.to_string()
    } else {
        name.to_string().trim_end_matches('.').to_owned()
    }
}

/// Returns the remedy for a message that fails TSIG verification.
pub(crate) fn key_remedy(error: &TsigVerifyError) -> &'static str {
    match error {
        TsigVerifyError::Time => "Synchronize the clocks of both servers.",
        _ => "Give both servers the same TSIG key, with the same name, algorithm and secret.",
    }
}
