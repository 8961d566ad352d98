//! Bodies of HTTP, never longer than their reader wants them.

use bytes::Buf as _;
use bytes::Bytes;
use bytes::BytesMut;
use http_body_util::BodyExt as _;
use hyper::body::Body;
use hyper::body::Incoming;

use crate::HttpError;

/// The lines of a body, for as long as it goes on.
#[derive(Debug)]
pub struct BodyLines<B = Incoming> {
    /// What is to come.
    body: B,
    /// Longest line, in octets.
    max_len: usize,
    /// What came and was not read.
    octets: BytesMut,
    /// How much of that is known to have no end of a line.
    searched: usize,
}

// === impl Lines ===

impl<B: Body<Data = Bytes, Error: Into<HttpError>> + Unpin> BodyLines<B> {
    /// Reads a body whose lines have `longest` octets at most.
    pub fn new(body: B, max_len: usize) -> Self {
        Self {
            body,
            max_len,
            octets: BytesMut::new(),
            searched: 0,
        }
    }

    /// The next line, without its end; none once the body has ended. What comes
    /// after the last end of a line is none. Cancel safe.
    ///
    /// # Errors
    ///
    /// If the connection breaks or a line is too long.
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

    /// The next line, if all of it is there.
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

/// Reads a body of `longest` octets at most.
///
/// # Errors
///
/// If the connection breaks or the body is longer.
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
            let mut lines = BodyLines::new(body(text, size), 4);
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
            let mut lines = BodyLines::new(body(text.as_bytes(), size), 3);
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

    /// A body that comes in pieces of this size.
    fn body(text: &[u8], size: usize) -> impl Body<Data = Bytes, Error = HttpError> + Unpin {
        let frame = |piece: &[u8]| Ok(Frame::data(Bytes::copy_from_slice(piece)));
        let frames: Vec<_> = text.chunks(size).map(frame).collect();
        StreamBody::new(stream::iter(frames))
    }
}
