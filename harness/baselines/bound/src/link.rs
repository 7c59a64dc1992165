//! Messages of a known length over the loopback interface, in the largest datagrams, with the cipher of Synod's links.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, UdpSocket};
use std::time::{Duration, Instant};

use anyhow::anyhow;

use crate::cipher::{Cipher, TAG_BYTES};

/// As much as a train of packets has on any network.
const PIECE_BYTES: usize = 65_000;
const SOCKET_BYTES: usize = 4 << 20;
const PATIENCE: Duration = Duration::from_secs(10);
/// A buffer needs so much room behind its message, for a tag.
pub const SPARE_BYTES: usize = TAG_BYTES;

/// One end of a link.
pub struct Link {
    socket: UdpSocket,
    sealing: Cipher,
    opening: Cipher,
    datagram: Vec<u8>,
}

impl Link {
    pub fn pair(spins: bool) -> anyhow::Result<(Link, Link)> {
        let (near, far) = (Link::bind(spins)?, Link::bind(spins)?);
        near.socket.connect(far.socket.local_addr()?)?;
        far.socket.connect(near.socket.local_addr()?)?;
        Ok((near, far))
    }

    fn bind(spins: bool) -> anyhow::Result<Link> {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
        rustix::net::sockopt::set_socket_recv_buffer_size(&socket, SOCKET_BYTES)?;
        socket.set_read_timeout(Some(PATIENCE))?;
        socket.set_nonblocking(spins)?;
        Ok(Link {
            socket,
            sealing: Cipher::default(),
            opening: Cipher::default(),
            datagram: Vec::new(),
        })
    }

    pub fn send(&mut self, message: &[u8]) -> anyhow::Result<()> {
        for piece in message.chunks(PIECE_BYTES) {
            self.datagram.resize(piece.len() + SPARE_BYTES, 0);
            let (contents, tag) = self.datagram.split_at_mut(piece.len());
            tag.copy_from_slice(&self.sealing.seal(piece, contents));
            self.socket.send(&self.datagram)?;
        }
        Ok(())
    }

    /// Tells the other end that nothing follows.
    pub fn end(&self) -> anyhow::Result<()> {
        self.socket.send(&[])?;
        Ok(())
    }

    /// Receives and decrypts a message of `bytes` in place. Returns false if the link has ended instead.
    pub fn receive(&mut self, buffer: &mut [u8], bytes: usize) -> anyhow::Result<bool> {
        for at in (0..bytes).step_by(PIECE_BYTES) {
            let length = self.next_datagram(&mut buffer[at..])?;
            if length == 0 {
                return Ok(false);
            }
            let datagram = &mut buffer[at..at + length];
            let (contents, tag) = datagram.split_last_chunk_mut().ok_or_else(lost)?;
            let opened = self.opening.open(contents, tag);
            opened.map_err(|_| lost())?;
        }
        Ok(true)
    }

    fn next_datagram(&self, buffer: &mut [u8]) -> anyhow::Result<usize> {
        let began = Instant::now();
        while began.elapsed() < PATIENCE {
            match self.socket.recv(buffer) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => std::thread::yield_now(),
                received => return Ok(received?),
            }
        }
        Err(lost())
    }
}

fn lost() -> anyhow::Error {
    anyhow!(
        "a datagram did not arrive: raise net.core.rmem_max to {SOCKET_BYTES}, or use more --slots"
    )
}
