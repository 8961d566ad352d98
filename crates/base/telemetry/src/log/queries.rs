//! The lines of the `log` directive, from the queue to their text.
//!
//! The thread that answers a query only copies its details into a [`QueuedQueries`]. The writer
//! thread formats a whole batch of them later.

use std::fmt::Write as _;
use std::io::Write as _;
use std::sync::Arc;
use std::time::SystemTime;

use tracing::Level;

use super::json::write_string;
use super::value::{VALUE_BYTES, truncate};
use super::{LogFormat, text};
use crate::append::Appender;
use crate::query_log::{QueryLogEntry, QueryLogFormat};

/// The queries that wait to be formatted, oldest first.
#[derive(Debug, Default)]
pub(super) struct QueuedQueries {
    queries: Vec<QueuedQuery>,
    /// The texts of all queries, one after another.
    texts: String,
}

/// A query whose texts are stored in [`QueuedQueries::texts`].
#[derive(Debug)]
struct QueuedQuery {
    template: Arc<QueryLogFormat>,
    time: SystemTime,
    /// The number of bytes of other log lines that were queued before this query.
    preceding_bytes: usize,
    /// The details of the query, with empty texts.
    entry: QueryLogEntry<'static>,
    /// The length of each text, in the order of [`QueryLogEntry::map_texts`].
    lengths: [u16; QueryLogEntry::TEXT_COUNT],
}

/// Formats queries as log lines.
#[derive(Debug)]
pub(super) struct QueryLineFormatter {
    format: LogFormat,
    /// Scratch space for the message of a line.
    message: String,
    /// Scratch space for the escaped message.
    escaped: String,
}

/// A query as [`QueuedQueries::iter`] returns it.
pub(super) struct QueryLine<'a> {
    template: &'a QueryLogFormat,
    time: SystemTime,
    /// The number of bytes of other log lines that were queued before this query.
    pub(super) preceding_bytes: usize,
    entry: QueryLogEntry<'a>,
}

impl QueuedQueries {
    pub(super) fn push(
        &mut self,
        template: &Arc<QueryLogFormat>,
        entry: &QueryLogEntry<'_>,
        time: SystemTime,
        preceding_bytes: usize,
    ) {
        let mut lengths = [0; QueryLogEntry::TEXT_COUNT];
        let mut slots = lengths.iter_mut();
        let entry = entry.map_texts(|text| {
            let text = truncate(text, VALUE_BYTES);
            if let (Some(slot), Ok(length)) = (slots.next(), u16::try_from(text.len())) {
                *slot = length;
                // Writing to memory does not fail.
                let _ = Appender(&mut self.texts).write_str(text);
            }
            ""
        });
        self.queries.push(QueuedQuery {
            template: Arc::clone(template),
            time,
            preceding_bytes,
            entry,
            lengths,
        });
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = QueryLine<'_>> {
        let mut rest = self.texts.as_str();
        self.queries.iter().map(move |query| {
            let mut lengths = query.lengths.into_iter();
            let entry = query.entry.map_texts(|_| {
                let length = lengths.next().map_or(0, usize::from);
                let (text, after) = rest.split_at_checked(length).unwrap_or_default();
                rest = after;
                text
            });
            QueryLine {
                template: &query.template,
                time: query.time,
                preceding_bytes: query.preceding_bytes,
                entry,
            }
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queries.is_empty()
    }

    /// Returns the number of bytes that the queries occupy.
    pub(super) fn size(&self) -> usize {
        size_of_val(self.queries.as_slice()) + self.texts.len()
    }

    /// Removes all queries, and keeps only as much memory as a few batches of this size need.
    pub(super) fn clear(&mut self) {
        let queries = self.queries.len();
        let texts = self.texts.len();
        self.queries.clear();
        self.texts.clear();
        self.queries.shrink_to(4 * queries);
        self.texts.shrink_to(4 * texts);
    }
}

impl QueryLineFormatter {
    pub(super) fn new(format: LogFormat) -> Self {
        Self {
            format,
            message: String::new(),
            escaped: String::new(),
        }
    }

    /// Appends the line for a query, with its line end.
    pub(super) fn write(&mut self, query: &QueryLine<'_>, out: &mut Vec<u8>) {
        self.message.clear();
        query.template.render(&query.entry, &mut self.message);
        match self.format {
            LogFormat::Json => write_json(query, &self.message, out),
            LogFormat::Text => {
                self.escaped.clear();
                text::escape(truncate(&self.message, VALUE_BYTES), &mut self.escaped);
                out.extend_from_slice(text::level_prefix(Level::INFO).as_bytes());
                out.extend_from_slice(self.escaped.as_bytes());
            }
        }
        out.push(b'\n');
    }
}

/// Appends a JSON object with the message and the details of a query as typed fields.
fn write_json(query: &QueryLine<'_>, message: &str, out: &mut Vec<u8>) {
    let entry = &query.entry;
    // Writing to memory does not fail, here and below.
    let _ = write!(
        Appender(out),
        r#"{{"time":"{}""#,
        humantime::format_rfc3339_millis(query.time)
    );
    string(out, br#","level":"INFO","msg":"#, message);
    let _ = write!(
        Appender(out),
        r#","client_ip":"{}""#,
        entry.client.ip().to_canonical()
    );
    number(out, br#","client_port":"#, entry.client.port());
    string(out, br#","qname":"#, entry.name);
    string(out, br#","qtype":"#, entry.qtype);
    string(out, br#","qclass":"#, entry.qclass);
    string(out, br#","proto":"#, entry.proto);
    number(out, br#","id":"#, entry.id);
    number(out, br#","opcode":"#, entry.opcode);
    number(out, br#","size":"#, entry.size);
    number(out, br#","dnssec_ok":"#, entry.dnssec_ok);
    number(out, br#","bufsize":"#, entry.bufsize);
    match entry.rcode {
        Some(rcode) => string(out, br#","rcode":"#, rcode),
        None => out.extend_from_slice(br#","rcode":null"#),
    }
    string(out, br#","rflags":"#, entry.flags);
    number(out, br#","response_size":"#, entry.response_size);
    number(
        out,
        br#","duration_seconds":"#,
        entry.duration.as_secs_f64(),
    );
    if let Some(plugin) = entry.plugin {
        string(out, br#","plugin":"#, plugin);
    }
    if let Some(upstream) = entry.upstream {
        string(out, br#","upstream":"#, upstream);
    }
    out.push(b'}');
}

#[inline]
fn string<const N: usize>(out: &mut Vec<u8>, key: &[u8; N], value: &str) {
    out.extend_from_slice(key);
    write_string(out, value);
}

/// Appends a number or a boolean after its key.
#[inline]
fn number<const N: usize>(out: &mut Vec<u8>, key: &[u8; N], value: impl Into<serde_json::Value>) {
    out.extend_from_slice(key);
    let _ = serde_json::to_writer(Appender(out), &value.into());
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;
    use crate::log::queue::LogQueue;
    use crate::log::testing::MemorySink;
    use crate::query_log::tests::record;

    /// Returns what the writer thread writes for the lines that `log` queues.
    fn written(format: LogFormat, log: impl FnOnce(&LogQueue)) -> String {
        let sink = MemorySink::default();
        let queue = LogQueue::spawn(sink.clone(), format).unwrap();
        log(&queue);
        assert!(queue.flush(Duration::from_secs(20)));
        queue.close();
        sink.text()
    }

    #[test]
    fn a_json_line_has_the_message_and_typed_fields() {
        let time = UNIX_EPOCH + Duration::from_millis(1_500);
        let template = Arc::new(QueryLogFormat::parse("\"{name}\""));
        let dropped = QueryLogEntry {
            client: "[2001:db8::1]:5".parse().unwrap(),
            rcode: None,
            plugin: None,
            upstream: None,
            ..record()
        };
        let text = written(LogFormat::Json, |queue| {
            queue.push_query(&template, &record(), time);
            queue.push_query(&template, &dropped, time);
        });
        let expected = concat!(
            r#"{"time":"1970-01-01T00:00:01.500Z","level":"INFO","msg":"\"a.home.\"","#,
            r#""client_ip":"127.0.0.1","client_port":51004,"qname":"a.home.","qtype":"A","#,
            r#""qclass":"IN","proto":"udp","id":39638,"opcode":0,"size":35,"dnssec_ok":false,"#,
            r#""bufsize":1232,"rcode":"NOERROR","rflags":"qr,aa,rd","response_size":68,"#,
            r#""duration_seconds":0.000171456,"plugin":"hosts","upstream":"192.0.2.53:53"}"#,
        );
        let (answered, dropped) = text.split_once('\n').unwrap();
        assert_eq!(answered, expected);
        let dropped: serde_json::Value = serde_json::from_str(dropped).unwrap();
        assert_eq!(dropped.get("rcode"), Some(&serde_json::Value::Null));
        assert_eq!(dropped["client_ip"], "2001:db8::1");
        assert_eq!(
            (dropped.get("plugin"), dropped.get("upstream")),
            (None, None)
        );
    }

    #[test]
    fn text_lines_are_escaped_and_stay_in_order_with_other_lines() {
        let template = Arc::new(QueryLogFormat::parse("{name}"));
        let text = written(LogFormat::Text, |queue| {
            for name in ["a.", "b\n\x1b."] {
                queue.push(b"other\n");
                queue.push_query(&template, &QueryLogEntry { name, ..record() }, UNIX_EPOCH);
            }
            queue.push(b"last\n");
        });
        assert_eq!(text, "other\n[INFO] a.\nother\n[INFO] b\\n\\x1b.\nlast\n");
    }

    #[test]
    fn with_a_stalled_reader_each_query_is_written_or_counted() {
        const COUNT: usize = 100_000;
        let (reader, writer) = std::io::pipe().unwrap();
        let queue = LogQueue::spawn(writer, LogFormat::Text).unwrap();
        let template = Arc::new(QueryLogFormat::default());
        for _ in 0..COUNT {
            queue.push_query(&template, &record(), UNIX_EPOCH);
        }
        queue.close();
        let lines = std::io::read_to_string(reader).unwrap().lines().count();
        let dropped = usize::try_from(queue.dropped_lines().get()).unwrap();
        assert!(dropped > 0);
        assert_eq!(lines + dropped, COUNT);
    }
}
