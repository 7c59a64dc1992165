//! How a connection goes from TLS to a link or a client.

use bytes::Bytes;
use synod_engine::ids::Owner;

use super::Endpoint;
use crate::close::CloseCode;
use crate::driver::client::{ClientEnd, ClientStream};
use crate::driver::connections::{Connection, Stage};
use crate::driver::end::End;
use crate::driver::fragmentation::FRAGMENTING_CLIENTS_MAX;
use crate::driver::greeting::{Greeted, PeerGreeting, peer_certificate};
use crate::driver::peer::PeerStreams;
use crate::driver::streams::{InStream, OutStream};
use crate::endpoint::{open_state_to_client, open_state_to_peer};
use crate::handshake::{client_identity, expect_one_of};
use crate::holder::ClientIdentity;
use crate::invitation;
use crate::tickets::expect_unexpired;
use crate::version::{Role, Version};

impl Endpoint {
    /// TLS is done. Now the other side has to say who it is, within a limited time.
    pub(super) fn greet(&mut self, at: usize, connection: &mut Connection) -> Result<(), End> {
        let chain = connection.quic.peer_identity();
        expect_unexpired(chain, &self.identity.clock())?;
        let timeout = match &connection.stage {
            Stage::Called(permit) => permit.handshake_max(),
            _ => self.local.greeting_max(),
        };
        connection.limit = Some((self.now + timeout, timeout));
        match std::mem::replace(&mut connection.stage, Stage::Closed) {
            Stage::Dialled(peer) => {
                let greeting = Box::new(PeerGreeting::new(Some(peer)));
                connection.stage = Stage::PeerHello(greeting, None);
                let link = self.links.get_mut(peer).expect("it was dialled");
                let dialler = link.dialler.as_mut().expect("it was dialled");
                for other in dialler.answered(at) {
                    self.close_one(other, End::Withdrawn);
                }
                Ok(())
            }
            Stage::Called(permit) => {
                let leaf = peer_certificate(&connection.quic);
                let cluster = self.local.cluster;
                match Version::agreed(connection.quic.handshake_data()) {
                    Some((Role::Peer, _)) => {
                        if let Some(peer) =
                            invitation::sender(leaf.as_ref(), &self.local, &self.diallers)
                        {
                            self.take_invitation(peer, connection.quic.remote_address());
                            return Err(End::Closed(
                                CloseCode::Hello,
                                invitation::TAKEN.to_owned(),
                            ));
                        }
                        let greeting = Box::new(PeerGreeting::new(None));
                        connection.stage = Stage::PeerHello(greeting, Some(permit));
                        // Until a certificate has identified the caller, it gets no further streams and cannot send
                        // more than a Hello.
                        expect_one_of(leaf.as_ref(), cluster, &self.diallers)?;
                        open_state_to_peer(&mut connection.quic);
                        Ok(())
                    }
                    Some((Role::Client, _)) => {
                        let identity = match client_identity(leaf.as_ref(), cluster) {
                            Ok(identity) => identity,
                            Err(error) => {
                                connection.stage = Stage::Called(permit);
                                return Err(error.into());
                            }
                        };
                        let greeting = Box::default();
                        connection.stage = Stage::ClientHello(greeting, identity, permit);
                        Ok(())
                    }
                    // TLS does not negotiate anything else.
                    None => Err(End::Violation("unknown application protocol".to_owned())),
                }
            }
            stage => {
                connection.stage = stage;
                Ok(())
            }
        }
    }

    /// Does what has become possible on the streams of a connection.
    pub(super) fn advance(&mut self, at: usize, connection: &mut Connection) -> Result<(), End> {
        loop {
            let Connection { quic, stage, .. } = connection;
            match stage {
                Stage::Dialled(_) | Stage::Inviting | Stage::Called(_) | Stage::Closed => {
                    return Ok(());
                }
                Stage::PeerHello(greeting, _) => {
                    let Some(greeted) = greeting.advance(quic, &self.manners(quic))? else {
                        return Ok(());
                    };
                    self.expect_unrevoked(connection)?;
                    self.link_up(at, connection, greeted);
                }
                Stage::ClientHello(greeting, identity, _) => {
                    let Some(stream) = greeting.advance(quic, &self.manners(quic))? else {
                        return Ok(());
                    };
                    let identity = std::mem::take(identity);
                    self.expect_unrevoked(connection)?;
                    self.serve_client(at, connection, identity, stream)?;
                }
                Stage::Peer(streams) => {
                    let frame_bytes_max = self.limits.frame_bytes_max;
                    let read =
                        streams.read(quic, frame_bytes_max, &mut self.arrivals, &self.counters);
                    return read.map_err(End::Violation);
                }
                Stage::Client(client) => {
                    let (limits, turn) = (&self.limits, (&mut self.clients, self.now));
                    let read = client.read(quic, limits, &mut self.arrivals, &self.counters, turn);
                    connection.limit = read.map_err(|end| match end {
                        ClientEnd::Violation(reason) => End::Violation(reason),
                        ClientEnd::Stalled(reason) => End::Closed(CloseCode::SlowClient, reason),
                        // If the client closes its stream but not its connection, the connection is useless.
                        ClientEnd::Finished => {
                            End::Closed(CloseCode::Shutdown, "the client's stream ended".to_owned())
                        }
                    })?;
                    return Ok(());
                }
            }
        }
    }

    /// Uses this connection until it breaks. Any earlier one is closed, because the peer would not have established a
    /// new one if the old one still worked.
    fn link_up(&mut self, at: usize, connection: &mut Connection, greeted: Greeted) {
        let (peer, address) = (greeted.peer, connection.quic.remote_address());
        let differences = self.local.terms.differences(&greeted.terms);
        let streams = PeerStreams::new(greeted, differences.is_some());
        connection.stage = Stage::Peer(Box::new(streams));
        connection.limit = None;
        self.connections.note_peer(at);
        self.arrivals.push_link_ready(peer);
        let link = self.links.get_mut(peer).expect("only peers are greeted");
        let before = link.up.replace(at);
        let address_before = before.and_then(|before| self.connections.get(before));
        let address_before = address_before.map(|before| before.quic.remote_address());
        link.history
            .connected(address, address_before, differences, &link.log);
        if let Some(dialler) = &mut link.dialler {
            dialler.succeeded(address);
        }
        self.limiter.confirm_address(peer, address);
        if let Some(before) = before {
            let reason = "replaced by a newer connection".to_owned();
            self.close_one(before, End::Closed(CloseCode::Replaced, reason));
        }
    }

    fn serve_client(
        &mut self,
        at: usize,
        connection: &mut Connection,
        identity: ClientIdentity,
        mut input: InStream,
    ) -> Result<(), End> {
        let Some((id, granted_bytes)) = self.clients.add(at, &self.limits) else {
            self.note_full();
            let times = &mut self.clients.return_times;
            let reason = times.turn_away(self.now, self.limits.clients_max);
            // It was no failure, so there is nothing to report here.
            connection.stage = Stage::Closed;
            return Err(End::Closed(CloseCode::ClientsMax, reason));
        };
        self.counters.gateway_accepted.add(1);
        if self.clients.len() > FRAGMENTING_CLIENTS_MAX && connection.fragmentation.take().is_some()
        {
            connection.quic.set_outgrowing(self.now, false);
        }
        open_state_to_client(&mut connection.quic, granted_bytes);
        let unfinished = self.clients.unfinished.clone();
        input.share(unfinished, self.limits.clients_unfinished_bytes_max);
        let queued = self.clients.queued.clone();
        let mut out = OutStream::new(input.id(), self.limits.client_queue_bytes_max, Some(queued));
        let local = self.local.on(connection.quic.handshake_data());
        let hello = local.hello().encode();
        for first in [Some(&hello), self.clients.announcement.as_ref()] {
            let has_room = first.is_none_or(|frame| out.push(frame, &Bytes::new()));
            assert!(has_room, "two short frames fit any queue");
        }
        if let Some(name) = identity.name() {
            self.arrivals.push_client_named(id, Owner::named(name));
        }
        let client = ClientStream::new(id, identity, (out, input), granted_bytes, self.now);
        connection.stage = Stage::Client(client);
        connection.limit = None;
        Ok(())
    }
}
