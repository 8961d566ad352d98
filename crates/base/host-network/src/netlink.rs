//! Requests for the kernel's tables of links, routes and neighbors (rtnetlink(7)).

use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};

use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket,
};

/// A netlink socket in the network namespace of the thread that opened it. It needs no privilege.
#[derive(Debug)]
pub(crate) struct NetlinkSocket {
    descriptor: OwnedFd,
    buffer: Vec<u8>,
}

// Message types and flags from netlink(7).
const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
const NLM_F_REQUEST: u16 = 0x0001;
const NLM_F_DUMP: u16 = 0x0300;

/// The size of `nlmsghdr` in octets.
const HEADER_LEN: usize = 16;

/// The size of the largest datagram of a dump, in octets.
const BUFFER_SIZE: usize = 32 << 10;

impl NetlinkSocket {
    pub(crate) fn open() -> io::Result<Self> {
        let descriptor = socket(
            AddressFamily::Netlink,
            SockType::Raw,
            // The kernel writes each reply during the preceding call, so no call has to wait.
            SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK,
            SockProtocol::NetlinkRoute,
        )?;
        Ok(Self {
            descriptor,
            buffer: vec![0; BUFFER_SIZE],
        })
    }

    /// Requests one entry of a table, and returns the body of the reply.
    pub(crate) fn get(&mut self, kind: u16, body: &[u8]) -> io::Result<&[u8]> {
        self.request(kind, NLM_F_REQUEST, body)?;
        let mut messages = self.receive()?;
        next_body(&mut messages)?.ok_or_else(|| io::ErrorKind::InvalidData.into())
    }

    /// Requests a whole table, and calls `visit` with the body of each entry.
    pub(crate) fn dump(
        mut self,
        kind: u16,
        body: &[u8],
        mut visit: impl FnMut(&[u8]),
    ) -> io::Result<()> {
        self.request(kind, NLM_F_REQUEST | NLM_F_DUMP, body)?;
        loop {
            let mut messages = self.receive()?;
            loop {
                match next_body(&mut messages)? {
                    Some(body) => visit(body),
                    None => return Ok(()),
                }
                if messages.is_empty() {
                    break;
                }
            }
        }
    }

    fn request(&self, kind: u16, flags: u16, body: &[u8]) -> io::Result<()> {
        let message = encode(kind, flags, body);
        send(self.descriptor.as_raw_fd(), &message, MsgFlags::empty())?;
        Ok(())
    }

    fn receive(&mut self) -> io::Result<&[u8]> {
        let descriptor = self.descriptor.as_raw_fd();
        let length = recv(descriptor, &mut self.buffer, MsgFlags::empty())?;
        Ok(self.buffer.get(..length).unwrap_or_default())
    }
}

/// Appends an attribute: its length including the header, its type, its value and padding.
pub(crate) fn push_attribute(body: &mut Vec<u8>, kind: u16, value: &[u8]) {
    let length = u16::try_from(4 + value.len()).unwrap_or_default();
    body.extend(length.to_ne_bytes());
    body.extend(kind.to_ne_bytes());
    body.extend(value);
    body.resize(body.len().next_multiple_of(4), 0);
}

/// Returns the value of the attribute of type `wanted`.
pub(crate) fn find_attribute(mut attributes: &[u8], wanted: u16) -> Option<&[u8]> {
    loop {
        let [l0, l1, t0, t1] = *attributes.first_chunk()?;
        let length = usize::from(u16::from_ne_bytes([l0, l1]));
        let value = attributes.get(4..length)?;
        if u16::from_ne_bytes([t0, t1]) == wanted {
            return Some(value);
        }
        attributes = attributes.get(length.next_multiple_of(4)..)?;
    }
}

fn encode(kind: u16, flags: u16, body: &[u8]) -> Vec<u8> {
    let length = HEADER_LEN + body.len();
    let mut message = Vec::with_capacity(length);
    message.extend(u32::try_from(length).unwrap_or_default().to_ne_bytes());
    message.extend(kind.to_ne_bytes());
    message.extend(flags.to_ne_bytes());
    // The sequence number and the sender.
    message.resize(HEADER_LEN, 0);
    message.extend(body);
    message
}

/// Removes the first of `messages`, and returns its body. Returns `None` at the end of a dump.
fn next_body<'a>(messages: &mut &'a [u8]) -> io::Result<Option<&'a [u8]>> {
    let [l0, l1, l2, l3, t0, t1] = *messages.first_chunk().ok_or(io::ErrorKind::InvalidData)?;
    let length = usize::try_from(u32::from_ne_bytes([l0, l1, l2, l3])).unwrap_or_default();
    let body = messages
        .get(HEADER_LEN..length)
        .ok_or(io::ErrorKind::InvalidData)?;
    *messages = messages
        .get(length.next_multiple_of(4)..)
        .unwrap_or_default();

    match u16::from_ne_bytes([t0, t1]) {
        NLMSG_DONE => Ok(None),
        NLMSG_ERROR => {
            let code = i32::from_ne_bytes(body.first_chunk().copied().unwrap_or_default());
            Err(io::Error::from_raw_os_error(code.saturating_neg()))
        }
        _ => Ok(Some(body)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_attribute_is_found_after_others_and_a_truncated_one_is_not() {
        let mut body = Vec::new();
        push_attribute(&mut body, 3, b"eth0\0");
        push_attribute(&mut body, 18, b"veth");

        assert_eq!(find_attribute(&body, 18), Some(&b"veth"[..]));
        assert_eq!(find_attribute(&body, 4), None);
        for length in 0..body.len() {
            assert_eq!(find_attribute(&body[..length], 18), None);
        }
    }

    #[test]
    fn messages_are_read_up_to_the_end_of_a_dump() {
        let messages = [encode(28, 0, b"body"), encode(NLMSG_DONE, 0, &[0; 4])].concat();
        let mut rest = &messages[..];

        assert_eq!(next_body(&mut rest).unwrap(), Some(&b"body"[..]));
        assert_eq!(next_body(&mut rest).unwrap(), None);
    }

    #[test]
    fn a_refusal_and_a_truncated_message_are_errors() {
        let refusal = encode(NLMSG_ERROR, 0, &(-nix::libc::ENOENT).to_ne_bytes());

        let error = next_body(&mut &refusal[..]).unwrap_err();

        assert_eq!(error.kind(), io::ErrorKind::NotFound);
        for length in 0..refusal.len() {
            let error = next_body(&mut &refusal[..length]).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        }
    }
}
