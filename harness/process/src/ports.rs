//! Ports for the processes of a run.
//!
//! A port is not bound before its replica has started, nor while that is killed. So a run also claims a name for it among the abstract
//! Unix sockets, which other runs respect, and which the kernel frees however the run ends.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use crate::random::random_u64;

/// Below the ports that Linux gives to outgoing connections: a process that dials must not take another's port before
/// that one is there.
const PORTS: std::ops::Range<u16> = 15_000..32_000;
const TRIES_MAX: usize = 10_000;

/// A port that no run is given as long as this exists.
#[derive(Debug)]
pub struct Claim {
    pub port: u16,
    _name: UnixDatagram,
}

/// Different ports on 127.0.0.1 that are free for UDP and for TCP, and that nobody has claimed.
pub fn claim(count: usize) -> anyhow::Result<Vec<Claim>> {
    let mut claims = Vec::new();
    for _ in 0..TRIES_MAX {
        if claims.len() == count {
            break;
        }
        let port = PORTS.start + (random_u64()? % PORTS.len() as u64) as u16;
        claims.extend(try_claim(port).ok());
    }
    anyhow::ensure!(
        claims.len() == count,
        "no {count} free ports on 127.0.0.1 from {} to {}",
        PORTS.start,
        PORTS.end
    );
    Ok(claims)
}

/// The same for processes that outlive this one, which can't keep claims for them.
pub fn free(count: usize) -> anyhow::Result<Vec<u16>> {
    Ok(claim(count)?.iter().map(|claim| claim.port).collect())
}

fn try_claim(port: u16) -> std::io::Result<Claim> {
    // The name comes first, because even to try a port would keep its owner from binding it.
    let name = SocketAddr::from_abstract_name(format!("synod-port-{port}"))?;
    let _name = UnixDatagram::bind_addr(&name)?;
    UdpSocket::bind((Ipv4Addr::LOCALHOST, port))?;
    TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
    Ok(Claim { port, _name })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_different_and_can_be_bound() {
        let ports = free(12).expect("there are thousands");
        let mut different = ports.clone();
        different.sort_unstable();
        different.dedup();
        assert_eq!(different.len(), 12);
        assert!(ports.iter().all(|port| PORTS.contains(port)));
    }

    #[test]
    fn a_claimed_port_is_given_to_nobody_else_although_it_is_not_bound() {
        let claims = claim(1).expect("there are thousands");
        let port = claims[0].port;
        assert!(try_claim(port).is_err());
        UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).expect("its replica can bind it");
    }
}
