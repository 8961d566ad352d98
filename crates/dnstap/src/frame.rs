//! Frame Streams: data behind its length, and control frames behind a length of zero.

/// The types of control frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ControlFrame {
    /// The reader takes the content type.
    Accept = 1,
    /// Data follows.
    Start = 2,
    /// No more data follows.
    Stop = 3,
    /// The writer offers a content type.
    Ready = 4,
    /// The reader has read everything.
    Finish = 5,
}

// === impl Control ===

impl ControlFrame {
    /// The frame.
    pub(crate) fn encode(self) -> Vec<u8> {
        let mut payload = (self as u32).to_be_bytes().to_vec();
        if !matches!(self, Self::Stop | Self::Finish) {
            payload.extend(CONTENT_TYPE_FIELD.to_be_bytes());
            append(&mut payload, CONTENT_TYPE);
        }
        let mut frame = vec![0; 4];
        append(&mut frame, &payload);
        frame
    }
}

/// Appends octets behind their length.
pub(crate) fn append(out: &mut Vec<u8>, octets: &[u8]) {
    out.extend(
        u32::try_from(octets.len())
            .unwrap_or(u32::MAX)
            .to_be_bytes(),
    );
    out.extend(octets);
}

/// The one field that control frames have.
const CONTENT_TYPE_FIELD: u32 = 1;

/// What data frames hold.
const CONTENT_TYPE: &[u8] = b"protobuf:dnstap.Dnstap";
