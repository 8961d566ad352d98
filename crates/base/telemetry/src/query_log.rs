//! The `log` directive, which writes one line for each query.
//!
//! [`QueryLogFormat`] is the directive's FORMAT, parsed once; rendering it with a [`QueryLogEntry`]
//! gives the text of a line. [`emit`] logs that text together with the record as typed fields, so
//! that the JSON log can be searched without parsing the text. The caller decides which queries are
//! logged.

mod record;
mod template;

#[cfg(test)]
mod tests;

use tracing::{Level, enabled, info};

pub use self::record::{QueryLogEntry, ResponseClass, ResponseType};
pub use self::template::{COMBINED, COMMON, QueryLogFormat};
use crate::log::QUERY_TARGET;

/// Logs `record` with typed fields and the message rendered from `template`.
pub fn emit(template: &QueryLogFormat, record: &QueryLogEntry<'_>) {
    if !enabled!(target: QUERY_TARGET, Level::INFO) {
        return;
    }
    info!(
        target: QUERY_TARGET,
        client_ip = %record.client.ip().to_canonical(),
        client_port = record.client.port(),
        qname = record.name,
        qtype = record.qtype,
        qclass = record.qclass,
        proto = record.proto,
        id = record.id,
        opcode = record.opcode,
        size = record.size,
        dnssec_ok = record.dnssec_ok,
        bufsize = record.bufsize,
        // The JSON form turns the empty rcode of a dropped query into null.
        rcode = record.rcode.unwrap_or_default(),
        rflags = record.flags,
        response_size = record.response_size,
        duration_seconds = record.duration.as_secs_f64(),
        plugin = record.plugin,
        upstream = record.upstream,
        "{}",
        template.render(record),
    );
}
