//! Batched sending of datagrams with `sendmmsg`.

use std::net::UdpSocket;
use std::os::fd::AsRawFd as _;
use std::ptr;

use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::SockaddrLike;

use crate::SendControlMessages;

/// Maximum number of messages that one call sends. With segmentation offload, a message may hold
/// several datagrams.
pub const MAX_SEND_BATCH: usize = 64;

/// Reusable buffers for sending a batch of datagrams with one `sendmmsg` call. The type is not
/// `Send`.
#[derive(Debug)]
pub struct DatagramBatchSender<P> {
    peers: Vec<P>,
    parts: Vec<libc::iovec>,
    headers: Vec<libc::mmsghdr>,
}

impl<P: SockaddrLike + Copy> DatagramBatchSender<P> {
    /// Allocates buffers for one full batch.
    pub fn new() -> Self {
        Self {
            peers: Vec::with_capacity(MAX_SEND_BATCH),
            parts: Vec::with_capacity(MAX_SEND_BATCH),
            headers: Vec::with_capacity(MAX_SEND_BATCH),
        }
    }

    /// Sends up to [`MAX_SEND_BATCH`] datagrams without blocking. Returns the number that the
    /// kernel accepted.
    ///
    /// # Errors
    ///
    /// Returns the error of the first datagram, if the kernel rejected it.
    pub fn send<'a>(
        &mut self,
        socket: &UdpSocket,
        datagrams: impl Iterator<Item = (&'a [u8], P)>,
        control: SendControlMessages,
    ) -> Result<usize, Errno> {
        self.peers.clear();
        self.parts.clear();
        for (octets, peer) in datagrams.take(MAX_SEND_BATCH) {
            self.parts.push(part(octets));
            self.peers.push(peer);
        }
        let control = control.write();
        self.headers.clear();
        for (part, peer) in self.parts.iter_mut().zip(&self.peers) {
            self.headers.push(libc::mmsghdr {
                msg_hdr: header(part, peer, control.as_slice()),
                msg_len: 0,
            });
        }
        let call = libc::SYS_sendmmsg;
        let descriptor = libc::c_long::from(socket.as_raw_fd());
        let headers = self.headers.as_mut_ptr();
        let count = self.headers.len();
        let flags = libc::c_long::from(FLAGS);
        #[expect(unsafe_code, reason = "musl makes many calls of it")]
        // SAFETY: invariant 1. The headers point to `parts`, `peers` and `control`, none of which
        // moves before the end of this function, and to payloads that are borrowed for 'a.
        // Invariant 2: the kernel writes only to the headers.
        let sent = unsafe { libc::syscall(call, descriptor, headers, count, flags) };
        Errno::result(sent).map(|sent| usize::try_from(sent).unwrap_or_default())
    }
}

impl<P: SockaddrLike + Copy> Default for DatagramBatchSender<P> {
    fn default() -> Self {
        Self::new()
    }
}

/// Sends one datagram without blocking.
///
/// # Errors
///
/// Fails if the kernel rejects it.
pub fn send_one<P: SockaddrLike>(
    socket: &UdpSocket,
    octets: &[u8],
    peer: &P,
    control: SendControlMessages,
) -> Result<(), Errno> {
    let control = control.write();
    let mut part = part(octets);
    let header = header(&mut part, peer, control.as_slice());
    #[expect(unsafe_code, reason = "with octets for control messages")]
    // SAFETY: invariant 1. The header points to `part`, `control` and data that this function
    // borrows.
    let sent = unsafe { libc::sendmsg(socket.as_raw_fd(), &raw const header, FLAGS) };
    Errno::result(sent).map(drop)
}

/// Returns how many octets of the socket's send buffer are in use (`SIOCOUTQ`, udp(7)). That includes
/// the kernel's bookkeeping for each datagram.
///
/// # Errors
///
/// Fails if a sandbox forbids the request.
pub fn unsent_octets(socket: &UdpSocket) -> Result<usize, Errno> {
    let mut octets: libc::c_int = 0;
    #[expect(unsafe_code, reason = "no library has a safe wrapper")]
    // SAFETY: invariant 2. For this request, the kernel writes one `int`.
    let result = unsafe { libc::ioctl(socket.as_raw_fd(), libc::TIOCOUTQ, &raw mut octets) };
    Errno::result(result)?;
    Ok(usize::try_from(octets).unwrap_or_default())
}

fn part(octets: &[u8]) -> libc::iovec {
    libc::iovec {
        iov_base: octets.as_ptr().cast_mut().cast(),
        iov_len: octets.len(),
    }
}

/// Builds the message header for one datagram.
fn header(part: &mut libc::iovec, peer: &impl SockaddrLike, control: &[u8]) -> libc::msghdr {
    let mut header = empty_header();
    header.msg_name = peer.as_ptr().cast_mut().cast();
    header.msg_namelen = peer.len();
    header.msg_iov = ptr::from_mut(part);
    header.msg_iovlen = 1;
    if !control.is_empty() {
        header.msg_control = control.as_ptr().cast_mut().cast();
        // The type of this field differs between C libraries.
        let length = u8::try_from(control.len()).unwrap_or_default();
        header.msg_controllen = length.into();
    }
    header
}

/// Returns a zeroed message header.
pub(crate) fn empty_header() -> libc::msghdr {
    #[expect(unsafe_code, reason = "padding that has no name")]
    // SAFETY: all fields are integers or pointers, for which zero is a valid value.
    unsafe {
        std::mem::zeroed()
    }
}

/// The flags for every send call, which make it non-blocking.
const FLAGS: libc::c_int = libc::MSG_DONTWAIT;
