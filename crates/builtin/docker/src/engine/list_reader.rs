//! Reads a list of containers, services or tasks in batches, so that a long one is never in memory as a
//! whole.

use futures_util::{Stream, stream};
use http_body_util::BodyExt as _;
use hyper::body::{Body, Bytes};
use portolan_client::HttpError;
use serde::de::{DeserializeOwned, Error as _, IgnoredAny};

use crate::engine::connection::MAX_RESPONSE_SIZE;
use crate::engine::error::EngineError;
use crate::engine::lenient;

/// A reader of the entries of one list.
pub(crate) struct ListReader<B> {
    /// The rest of the response, or `None` once all of it has arrived.
    body: Option<B>,
    /// The text that has arrived, and has not been decoded.
    buffer: Vec<u8>,
    /// The number of octets that have arrived.
    received: usize,
    has_entries: bool,
}

/// The number of octets that are read for one batch.
const BATCH_SIZE: usize = 128 << 10;

/// Maximum size of an entry in octets. An entry contains all labels of its container.
const MAX_ENTRY_SIZE: usize = 16 << 20;

impl<B> ListReader<B>
where
    B: Body<Data = Bytes, Error: Into<HttpError>> + Unpin,
{
    pub(crate) fn new(body: B) -> Self {
        Self {
            body: Some(body),
            buffer: Vec::new(),
            received: 0,
            has_entries: false,
        }
    }

    /// Returns the entries in batches. The stream ends with an error if the response is too large, is
    /// cut off, or is not a list of `T`.
    pub(crate) fn into_batches<T: DeserializeOwned>(
        self,
    ) -> impl Stream<Item = Result<Vec<T>, EngineError>> {
        stream::try_unfold(self, |mut reader| async move {
            let batch = reader.next_batch().await?;
            Ok(batch.map(|batch| (batch, reader)))
        })
    }

    async fn next_batch<T: DeserializeOwned>(&mut self) -> Result<Option<Vec<T>>, EngineError> {
        while self.body.is_some() {
            if self.buffer.len() > MAX_ENTRY_SIZE {
                return Err(HttpError::BodyTooLarge(MAX_ENTRY_SIZE).into());
            }
            // An incomplete entry is parsed again, so the buffer doubles to keep the time linear.
            self.fill(BATCH_SIZE.max(2 * self.buffer.len())).await?;
            let batch = self.take_entries()?;
            if !batch.is_empty() {
                return Ok(Some(batch));
            }
        }
        self.buffer.retain(|octet| !octet.is_ascii_whitespace());
        match (self.has_entries, &self.buffer[..]) {
            // Go encodes an empty list as `null`.
            (true, b"]") | (false, b"[]" | b"null") => Ok(None),
            _ => Err(serde_json::Error::custom("expected a complete list").into()),
        }
    }

    /// Reads until the buffer has `size` octets, or the response ends.
    async fn fill(&mut self, size: usize) -> Result<(), HttpError> {
        while self.buffer.len() < size
            && let Some(body) = &mut self.body
        {
            let Some(frame) = body.frame().await else {
                self.body = None;
                break;
            };
            let data = frame.map_err(Into::into)?.into_data().unwrap_or_default();
            self.received += data.len();
            if self.received > MAX_RESPONSE_SIZE {
                return Err(HttpError::BodyTooLarge(MAX_RESPONSE_SIZE));
            }
            self.buffer.extend_from_slice(&data);
        }
        Ok(())
    }

    /// Decodes the complete entries in the buffer, and removes their text.
    fn take_entries<T: DeserializeOwned>(&mut self) -> Result<Vec<T>, serde_json::Error> {
        let mut entries = Vec::new();
        let mut rest = &self.buffer[..];
        while let Some((entry, after)) = self.split_entry(rest) {
            entries.push(decode(entry)?);
            self.has_entries = true;
            rest = after;
        }
        self.buffer = rest.to_vec();
        Ok(entries)
    }

    /// Returns the next entry of `text` and what follows it, if that entry is complete.
    fn split_entry<'a>(&self, text: &'a [u8]) -> Option<(&'a [u8], &'a [u8])> {
        let separator = if self.has_entries { b"," } else { b"[" };
        let text = text.trim_ascii_start().strip_prefix(separator)?;
        let mut values = serde_json::Deserializer::from_slice(text).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        text.split_at_checked(values.byte_offset())
    }
}

fn decode<T: DeserializeOwned>(entry: &[u8]) -> Result<T, serde_json::Error> {
    serde_json::from_slice(entry).or_else(|_| lenient::object(&String::from_utf8_lossy(entry)))
}

#[cfg(test)]
mod tests {
    use bollard::models::ContainerSummary;
    use http_body_util::StreamBody;
    use hyper::body::Frame;
    use serde_json::{Value, json};

    use super::*;

    /// Returns the IDs in each batch of a response that arrives in frames of `frame_size` octets.
    async fn read(response: &str, frame_size: usize) -> Result<Vec<Vec<String>>, EngineError> {
        let frames = response
            .as_bytes()
            .chunks(frame_size)
            .map(|chunk| Ok::<_, HttpError>(Frame::data(Bytes::copy_from_slice(chunk))));
        let mut reader = ListReader::new(StreamBody::new(stream::iter(frames)));
        let mut batches = Vec::new();
        while let Some(batch) = reader.next_batch::<ContainerSummary>().await? {
            batches.push(batch.into_iter().filter_map(|entry| entry.id).collect());
        }
        Ok(batches)
    }

    #[tokio::test]
    async fn a_long_list_arrives_in_batches_wherever_its_frames_end() {
        let ids: Vec<String> = (0..1_000).map(|number| format!("c{number}")).collect();
        let label = "\"},{[é".repeat(100);
        let list: Value = ids
            .iter()
            .map(|id| json!({ "Id": id, "Labels": { "text": label }, "State": "frozen" }))
            .collect();
        for response in [list.to_string(), format!("{list:#}\n")] {
            for frame_size in [997, 4_096, 65_537] {
                let batches = read(&response, frame_size).await.unwrap();
                assert!(batches.iter().all(|batch| batch.len() < 250));
                assert_eq!(batches.concat(), ids);
            }
        }
    }

    #[tokio::test]
    async fn an_entry_may_be_larger_than_a_batch_up_to_a_limit() {
        let list = |size| json!([{ "Id": "c1", "Command": "x".repeat(size) }]).to_string();
        assert_eq!(read(&list(5 * BATCH_SIZE), 4_096).await.unwrap(), [["c1"]]);
        let error = read(&list(3 * MAX_ENTRY_SIZE), 4_096).await.unwrap_err();
        assert!(error.to_string().contains("larger than"), "{error}");
    }

    #[tokio::test]
    async fn only_a_complete_list_ends_without_an_error() {
        for response in ["[]", " [ ]\n", "null\n"] {
            assert!(read(response, 1).await.unwrap().is_empty(), "{response}");
        }
        for response in [
            "",
            "]",
            "{}",
            "<html>",
            r#"[{"Id": "c1"}"#,
            r#"[{"Id": "c1"}, {"Id": "c"#,
            r#"[{"Id": "c1"},]"#,
            r#"[{"Id": "c1"}, 7]"#,
            r#"[{"Id": "c1"}] []"#,
        ] {
            assert!(read(response, 1).await.is_err(), "{response}");
        }
    }
}
