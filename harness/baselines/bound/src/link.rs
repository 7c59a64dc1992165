//! Messages of a known length over the loopback interface, in the largest datagrams, with the cipher of Synod's links.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, UdpSocket};
use std::time::{Duration, Instant};

use anyhow::anyhow;
use ring::aead::{AES_128_GCM, Aad, LessSafeKey, MAX_TAG_LEN, Nonce, UnboundKey};

/// As much as a train of packets has on any network.
const PIECE_BYTES: usize = 65_000;
const SOCKET_BYTES: usize = 4 << 20;
const PATIENCE: Duration = Duration::from_secs(10);
/// A buffer needs so much room behind its message.
pub const SPARE_BYTES: usize = MAX_TAG_LEN;

/// One end of a link.
pub struct Link {
    socket: UdpSocket,
    /// It protects nothing, and is the same everywhere.
    key: LessSafeKey,
    /// Datagrams in each direction, which are their nonces. So a lost one is noticed.
    sent: u64,
    received: u64,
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
        let key = UnboundKey::new(&AES_128_GCM, &[0; 16]).expect("it has 128 bits");
        Ok(Link {
            socket,
            key: LessSafeKey::new(key),
            sent: 0,
            received: 0,
            datagram: Vec::new(),
        })
    }

    pub fn send(&mut self, message: &[u8]) -> anyhow::Result<()> {
        for piece in message.chunks(PIECE_BYTES) {
            piece.clone_into(&mut self.datagram);
            let nonce = next_nonce(&mut self.sent);
            let sealed = self
                .key
                .seal_in_place_append_tag(nonce, Aad::empty(), &mut self.datagram);
            sealed.expect("a datagram is not too long");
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
            let (nonce, datagram) = (next_nonce(&mut self.received), &mut buffer[at..at + length]);
            let opened = self.key.open_in_place(nonce, Aad::empty(), datagram);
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

fn next_nonce(count: &mut u64) -> Nonce {
    *count += 1;
    let mut nonce = [0; 12];
    nonce[..8].copy_from_slice(&count.to_le_bytes());
    Nonce::assume_unique_for_key(nonce)
}

fn lost() -> anyhow::Error {
    anyhow!(
        "a datagram did not arrive: raise net.core.rmem_max to {SOCKET_BYTES}, or use more --slots"
    )
}
