//! A TCP port that goes on listening, whatever happens to the process or the socket.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tokio::net::{TcpListener, TcpStream};

use crate::failure::usage_unless_passing;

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
            let error = match self.listener.accept().await {
                Ok(accepted) => return accepted,
                Err(error) => error,
            };
            if self.warned_at.is_none_or(|at| at.elapsed() >= WARN_EVERY) {
                self.warned_at = Some(Instant::now());
                tracing::warn!(%error, address = %self.address, "no connection can be accepted");
            }
            // The socket no longer listens, as after `ss --kill`.
            if error.kind() == ErrorKind::InvalidInput
                && let Ok(listener) = TcpListener::bind(self.address).await
            {
                self.listener = listener;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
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
