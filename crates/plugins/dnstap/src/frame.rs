//! Frame Streams encoding: a data frame is prefixed by its length, and a control frame by a length
//! of zero.

/// The type of a Frame Streams control frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ControlFrame {
    /// The reader accepts the content type.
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

impl ControlFrame {
    /// Encodes the control frame.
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

/// Appends octets with a 32-bit length prefix.
pub(crate) fn append(out: &mut Vec<u8>, octets: &[u8]) {
    out.extend(
        u32::try_from(octets.len())
            .unwrap_or(u32::MAX)
            .to_be_bytes(),
    );
    out.extend(octets);
}

/// The field type for the content type, the only field of control frames.
const CONTENT_TYPE_FIELD: u32 = 1;

/// The content type of data frames.
const CONTENT_TYPE: &[u8] = b"protobuf:dnstap.Dnstap";
