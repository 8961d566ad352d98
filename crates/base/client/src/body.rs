//! Reading of HTTP bodies with a size limit.

use bytes::{Buf as _, Bytes, BytesMut};
use http_body_util::BodyExt as _;
use hyper::body::{Body, Incoming};

use crate::HttpError;

/// A reader that splits a streaming HTTP body into lines of limited length.
#[derive(Debug)]
pub struct BodyLineReader<B = Incoming> {
    body: B,
    /// The maximum line length in bytes.
    max_len: usize,
    /// Data that was received but not yet returned.
    octets: BytesMut,
    /// The number of buffered bytes known to contain no newline.
    searched: usize,
}

impl<B: Body<Data = Bytes, Error: Into<HttpError>> + Unpin> BodyLineReader<B> {
    /// Creates a reader for lines of at most `max_len` bytes.
    pub fn new(body: B, max_len: usize) -> Self {
        Self {
            body,
            max_len,
            octets: BytesMut::new(),
            searched: 0,
        }
    }

    /// Returns the next line without its newline, or `None` at the end of the body. An unterminated
    /// last line is discarded. Cancel safe.
    ///
    /// # Errors
    ///
    /// Fails if the connection breaks or a line is too long.
    pub async fn next(&mut self) -> Result<Option<BytesMut>, HttpError> {
        loop {
            let line = self.take_line();
            if line.as_ref().unwrap_or(&self.octets).len() > self.max_len {
                return Err(HttpError::LineTooLong(self.max_len));
            }
            if line.is_some() {
                return Ok(line);
            }
            match self.body.frame().await {
                Some(frame) => {
                    if let Ok(data) = frame.map_err(Into::into)?.into_data() {
                        self.octets.extend_from_slice(&data);
                    }
                }
                None => return Ok(None),
            }
        }
    }

    /// Removes and returns the next line if it is completely buffered.
    fn take_line(&mut self) -> Option<BytesMut> {
        let rest = self.octets.get(self.searched..)?;
        let Some(end) = rest.iter().position(|octet| *octet == b'\n') else {
            self.searched = self.octets.len();
            return None;
        };
        let line = self.octets.split_to(self.searched + end);
        self.octets.advance(1);
        self.searched = 0;
        Some(line)
    }
}

/// Reads a whole body of at most `max_len` bytes.
///
/// # Errors
///
/// Fails if the connection breaks or the body is longer.
pub async fn read_body<B>(mut body: B, max_len: usize) -> Result<Vec<u8>, HttpError>
where
    B: Body<Data = Bytes, Error: Into<HttpError>> + Unpin,
{
    let mut octets = Vec::new();
    while let Some(frame) = body.frame().await {
        if let Ok(data) = frame.map_err(Into::into)?.into_data() {
            if data.len() > max_len - octets.len() {
                return Err(HttpError::BodyTooLarge(max_len));
            }
            octets.extend_from_slice(&data);
        }
    }
    Ok(octets)
}

#[cfg(test)]
mod tests {
    use futures_util::stream;
    use http_body_util::StreamBody;
    use hyper::body::Frame;

    use super::*;

    #[tokio::test]
    async fn lines_do_not_depend_on_frame_boundaries() {
        let text = b"one\n\ntwo\r\nfour";
        for size in 1..=text.len() {
            let mut lines = BodyLineReader::new(body(text, size), 4);
            let mut read = Vec::new();
            while let Some(line) = lines.next().await.unwrap() {
                read.push(line);
            }
            assert_eq!(read, [&b"one"[..], b"", b"two\r"], "{size}");
        }
    }

    #[tokio::test]
    async fn a_line_is_read_up_to_its_bound() {
        for (text, size) in [("abc\nabcd\n", 9), ("abc\nabcd\n", 1), ("abc\nabcdef", 1)] {
            let mut lines = BodyLineReader::new(body(text.as_bytes(), size), 3);
            assert_eq!(lines.next().await.unwrap().unwrap(), "abc");
            let error = lines.next().await.unwrap_err();
            assert!(matches!(error, HttpError::LineTooLong(3)), "{error}");
        }
    }

    #[tokio::test]
    async fn a_body_is_read_up_to_its_bound() {
        for size in 1..=6 {
            assert_eq!(
                read_body(body(b"abcdef", size), 6).await.unwrap(),
                b"abcdef"
            );
            let error = read_body(body(b"abcdef", size), 5).await.unwrap_err();
            assert!(matches!(error, HttpError::BodyTooLarge(5)), "{error}");
        }
    }

    /// Builds a body that arrives in frames of `size` bytes.
    fn body(text: &[u8], size: usize) -> impl Body<Data = Bytes, Error = HttpError> + Unpin {
        let frames: Vec<_> = text
            .chunks(size)
            .map(|piece| Ok(Frame::data(Bytes::copy_from_slice(piece))))
            .collect();
        StreamBody::new(stream::iter(frames))
    }
}
