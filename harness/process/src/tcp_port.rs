//! A TCP port that goes on listening, whatever happens to the process or the socket.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tokio::net::{TcpListener, TcpSocket, TcpStream};

use crate::failure::usage_unless_passing;

/// So many connections may wait to be accepted.
pub const BACKLOG: u32 = 1_024;
/// The delay after an error, which is mostly that the system gives no more sockets.
const PAUSE: Duration = Duration::from_millis(100);
const WARN_EVERY: Duration = Duration::from_secs(10);

/// Accepts connections.
pub struct TcpPort {
    listener: TcpListener,
    address: SocketAddr,
    warned_at: Option<Instant>,
}

impl TcpPort {
    pub fn new(listener: TcpListener) -> io::Result<TcpPort> {
        Ok(TcpPort {
            address: listener.local_addr()?,
            listener,
            warned_at: None,
        })
    }

    /// The next connection. None is lost if this is cancelled.
    pub async fn accept(&mut self) -> (TcpStream, SocketAddr) {
        loop {
            let mut error = match self.listener.accept().await {
                Ok(accepted) => return accepted,
                Err(error) => error,
            };
            // The socket no longer listens, as after `ss --kill`.
            if error.kind() == ErrorKind::InvalidInput {
                match bind(self.address).and_then(|socket| socket.listen(BACKLOG)) {
                    Ok(listener) => self.listener = listener,
                    Err(obstacle) => error = obstacle,
                }
            }
            if self.warned_at.is_none_or(|at| at.elapsed() >= WARN_EVERY) {
                self.warned_at = Some(Instant::now());
                tracing::warn!(%error, address = %self.address, "no connection can be accepted");
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// Takes a port without listening at it yet.
pub fn bind(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}

/// The error for an address that can't be listened at. `setting` names it as the operator has.
pub fn unbound(setting: &str, error: &io::Error) -> anyhow::Error {
    let remedy = match error.kind() {
        ErrorKind::AddrInUse => "; choose a port that no other process uses",
        ErrorKind::AddrNotAvailable => "; choose an address of this machine",
        _ => "",
    };
    usage_unless_passing(error, format!("{setting}: {error}{remedy}"))
}

#[cfg(test)]
mod tests {
    use std::net::Shutdown;
    use std::os::fd::AsFd;

    use super::*;

    #[tokio::test]
    async fn a_socket_that_was_shut_down_is_replaced() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let same = std::net::TcpStream::from(listener.as_fd().try_clone_to_owned().unwrap());
        let mut port = TcpPort::new(listener).unwrap();
        same.shutdown(Shutdown::Read).unwrap();
        let address = port.address;
        let calling = async {
            for _ in 0..600 {
                if TcpStream::connect(address).await.is_ok() {
                    return std::future::pending().await;
                }
                tokio::time::sleep(PAUSE).await;
            }
        };
        tokio::select! {
            _ = port.accept() => {}
            () = calling => panic!("the port stays closed"),
        }
    }
}
