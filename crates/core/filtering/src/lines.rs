//! Splits a stream into lines, whatever its compression, encoding and line endings are.

use std::io::{self, BufRead as _, BufReader, Cursor, ErrorKind, Read};

use flate2::read::MultiGzDecoder;

/// The size limit of a list, both as it is received and after decompression.
pub const MAX_LIST_BYTES: u64 = 128 << 20;

/// The length limit of a line, in bytes.
pub const MAX_LINE_BYTES: usize = 4096;

/// A reader for the lines of a list.
pub(crate) struct ListLineReader<'a> {
    text: BufReader<Box<dyn Read + 'a>>,
    line: Vec<u8>,
    number: usize,
    /// Whether the last line ended with CR, so that an LF does not end another.
    is_after_cr: bool,
    /// Whether the stream has ended within a line.
    pub(crate) has_partial_line: bool,
}

/// A line without its ending.
pub(crate) struct NumberedLine<'a> {
    pub(crate) number: usize,
    /// The text. A line that is too long is cut off after the first byte beyond the limit.
    pub(crate) text: &'a [u8],
}

/// A reader that fails with [`ErrorKind::FileTooLarge`] after [`MAX_LIST_BYTES`].
struct SizeLimitReader<R> {
    inner: R,
    total: u64,
}

/// A reader that converts UTF-16 to UTF-8.
struct Utf16Reader<R> {
    inner: R,
    decode_unit: fn([u8; 2]) -> u16,
    converted: Cursor<String>,
}

const BUFFER_BYTES: usize = 64 << 10;

impl<'a> ListLineReader<'a> {
    pub(crate) fn new(source: impl Read + 'a) -> io::Result<Self> {
        Ok(Self {
            text: BufReader::with_capacity(BUFFER_BYTES, decoded(source)?),
            line: Vec::new(),
            number: 0,
            is_after_cr: false,
            has_partial_line: false,
        })
    }

    /// Returns the next line, which ends with LF, CR, CR LF or the end of the stream.
    pub(crate) fn next_line(&mut self) -> io::Result<Option<NumberedLine<'_>>> {
        self.line.clear();
        loop {
            let available = self.text.fill_buf()?;
            match available.first() {
                None if self.line.is_empty() => return Ok(None),
                None => {
                    self.has_partial_line = true;
                    break;
                }
                Some(b'\n') if self.is_after_cr => {
                    self.is_after_cr = false;
                    self.text.consume(1);
                    continue;
                }
                Some(_) => {}
            }
            let end = memchr::memchr2(b'\n', b'\r', available);
            let length = end.unwrap_or(available.len());
            let kept = length.min(MAX_LINE_BYTES + 1 - self.line.len());
            let (text, _) = available.split_at(kept);
            self.line.extend_from_slice(text);
            self.is_after_cr = available.get(length) == Some(&b'\r');
            self.text.consume(length + usize::from(end.is_some()));
            if end.is_some() {
                break;
            }
        }
        self.number += 1;
        let text = self.line.strip_prefix("\u{feff}".as_bytes());
        Ok(Some(NumberedLine {
            number: self.number,
            // Lists that were joined from several files have byte order marks in the middle too.
            text: match text {
                Some(text) if self.line.len() <= MAX_LINE_BYTES => text,
                _ => &self.line,
            },
        }))
    }
}

/// Returns a stream as UTF-8. It detects gzip and UTF-16 from the first bytes.
pub(crate) fn decoded<'a>(source: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    // A server may compress a compressed file again for the transfer.
    let bytes = decompressed(decompressed(SizeLimitReader::new(source))?)?;
    let (start, bytes) = peek(bytes)?;
    // UTF-8 text never contains a zero byte.
    Ok(match start.as_slice() {
        [0xff, 0xfe] | [1..=0xff, 0] => Box::new(Utf16Reader::new(bytes, u16::from_le_bytes)),
        [0xfe, 0xff] | [0, 1..=0xff] => Box::new(Utf16Reader::new(bytes, u16::from_be_bytes)),
        _ => Box::new(bytes),
    })
}

/// Decompresses a stream if it starts like gzip.
fn decompressed<'a>(source: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let (start, source) = peek(source)?;
    Ok(match start.as_slice() {
        [0x1f, 0x8b] => Box::new(SizeLimitReader::new(MultiGzDecoder::new(source))),
        _ => Box::new(source),
    })
}

/// Returns the first two bytes of `source`, and a reader that still has them.
fn peek(mut source: impl Read) -> io::Result<(Vec<u8>, impl Read)> {
    let mut start = Vec::new();
    source.by_ref().take(2).read_to_end(&mut start)?;
    Ok((start.clone(), Cursor::new(start).chain(source)))
}

impl<R> SizeLimitReader<R> {
    fn new(inner: R) -> Self {
        Self { inner, total: 0 }
    }
}

impl<R: Read> Read for SizeLimitReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        self.total += count as u64;
        if self.total > MAX_LIST_BYTES {
            return Err(ErrorKind::FileTooLarge.into());
        }
        Ok(count)
    }
}

impl<R: Read> Utf16Reader<R> {
    fn new(inner: R, decode_unit: fn([u8; 2]) -> u16) -> Self {
        Self {
            inner,
            decode_unit,
            converted: Cursor::default(),
        }
    }

    /// Converts the next piece of the input. Invalid code units become U+FFFD.
    fn convert_more(&mut self) -> io::Result<()> {
        let mut bytes = Vec::new();
        let mut input = self.inner.by_ref().take(BUFFER_BYTES as u64);
        input.read_to_end(&mut bytes)?;
        // Keep a surrogate pair together.
        let last = bytes.last_chunk().copied().map(self.decode_unit);
        if matches!(last, Some(0xd800..0xdc00)) {
            input.set_limit(2);
            input.read_to_end(&mut bytes)?;
        }
        let units = bytes.as_chunks().0.iter().copied().map(self.decode_unit);
        let text = char::decode_utf16(units)
            .map(|decoded| decoded.unwrap_or(char::REPLACEMENT_CHARACTER))
            .collect();
        self.converted = Cursor::new(text);
        Ok(())
    }
}

impl<R: Read> Read for Utf16Reader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.converted.fill_buf()?.is_empty() {
            self.convert_more()?;
        }
        self.converted.read(buffer)
    }
}
