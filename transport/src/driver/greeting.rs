//! The exchange of Hellos after TLS, advanced whenever something arrives. Nothing is sent to a caller before its
//! certificate and its Hello have identified it.

use bytes::{BufMut, Bytes, BytesMut};
use quinn_proto::Dir;
use rustls::pki_types::CertificateDer;
use synod_engine::ids::ReplicaId;
use synod_engine::wire::Lane;

use super::streams::{InStream, OutStream};
use crate::handshake::{
    HELLO_FRAME_BYTES_MAX, HandshakeError, Local, check_certificate, lane_byte, lane_of,
};
use crate::hello::{Hello, HelloError, Peer};
use crate::identity::replica_name;
use crate::limits::Limits;
use crate::quic::Connection;
use crate::terms::Terms;
use crate::version::Role;

/// What this side says and accepts.
pub struct Manners<'a> {
    pub local: Local,
    /// The peers that initiate their connections to this replica.
    pub diallers: &'a [ReplicaId],
    pub limits: &'a Limits,
}

/// The exchange with a peer. Each side opens three lanes, and sends its Hello on Control.
pub struct PeerGreeting {
    /// The peer that this replica dialled, or `None` for a caller.
    dialled: Option<ReplicaId>,
    /// In the order of [`Lane::ALL`], as far as the peer allows them.
    out: Vec<OutStream>,
    control: Option<InStream>,
    control_is_named: bool,
    greeted: Option<(ReplicaId, Terms)>,
}

/// An identified peer with its streams.
pub struct Greeted {
    pub peer: ReplicaId,
    pub terms: Terms,
    /// It knows messages of kinds up to this.
    pub kind_max: u8,
    pub lanes: [OutStream; 3],
    pub control: InStream,
}

impl PeerGreeting {
    pub fn new(dialled: Option<ReplicaId>) -> PeerGreeting {
        PeerGreeting {
            dialled,
            out: Vec::new(),
            control: None,
            control_is_named: false,
            greeted: None,
        }
    }

    pub fn dialled(&self) -> Option<ReplicaId> {
        self.dialled
    }

    /// Does what is possible now. Returns the peer when everything has been exchanged.
    pub fn advance(
        &mut self,
        quic: &mut Connection,
        manners: &Manners,
    ) -> Result<Option<Greeted>, HandshakeError> {
        if self.dialled.is_some() {
            self.open_lanes(quic, manners);
        }
        if self.greeted.is_none() {
            self.greeted = self.hear(quic, manners)?;
        }
        let Some((peer, terms)) = self.greeted else {
            return Ok(None);
        };
        self.open_lanes(quic, manners);
        if self.out.len() < Lane::ALL.len() {
            return Ok(None);
        }
        let lanes: Result<[OutStream; 3], _> = std::mem::take(&mut self.out).try_into();
        Ok(Some(Greeted {
            peer,
            terms,
            kind_max: manners.local.version.kind_max(Role::Peer),
            lanes: lanes.ok().expect("there are three"),
            control: self.control.take().expect("the Hello came on it"),
        }))
    }

    /// Reads and checks the Hello of the peer.
    fn hear(
        &mut self,
        quic: &mut Connection,
        manners: &Manners,
    ) -> Result<Option<(ReplicaId, Terms)>, HandshakeError> {
        if self.control.is_none() {
            let stream = quic.accept(Dir::Uni);
            self.control = stream.map(|id| InStream::new(id, HELLO_FRAME_BYTES_MAX));
        }
        let Some(control) = &mut self.control else {
            return Ok(None);
        };
        if !self.control_is_named {
            let Some(byte) = control.byte(quic).map_err(HandshakeError::Read)? else {
                return Ok(None);
            };
            if lane_of(byte)? != Lane::Control {
                return Err(HandshakeError::Lane(byte));
            }
            self.control_is_named = true;
        }
        let Some(frame) = control.one(quic).map_err(HandshakeError::Read)? else {
            return Ok(None);
        };
        control.allow(manners.local.frame_bytes_max);
        let hello = Hello::decode(frame, &manners.local.hello())?;
        let peer = self.identify(&hello, quic, manners)?;
        hello.expect_alike(&manners.local.hello())?;
        Ok(Some((peer, hello.terms)))
    }

    fn identify(
        &self,
        hello: &Hello,
        quic: &Connection,
        manners: &Manners,
    ) -> Result<ReplicaId, HandshakeError> {
        if let Some(peer) = self.dialled {
            hello.expect(Some(peer))?;
            return Ok(peer);
        }
        let known = |peer: &ReplicaId| manners.diallers.contains(peer);
        let Some(peer) = hello.replica.filter(known) else {
            let theirs = Peer(hello.replica);
            return Err(HelloError::Unknown { theirs }.into());
        };
        let name = replica_name(manners.local.cluster, peer);
        check_certificate(peer_certificate(quic).as_ref(), name)?;
        Ok(peer)
    }

    /// They are sent in the order in which they are opened, so Control overtakes Data, and both overtake Bulk.
    fn open_lanes(&mut self, quic: &mut Connection, manners: &Manners) {
        while let Some(lane) = Lane::ALL.get(self.out.len()).copied() {
            let Some(id) = quic.open(Dir::Uni) else {
                return;
            };
            let bytes_max = manners.limits.lane_queue_bytes_max(lane);
            let mut stream = OutStream::new(id, bytes_max, None);
            let mut first = BytesMut::new();
            first.put_u8(lane_byte(lane));
            if lane == Lane::Control {
                first.put_slice(&manners.local.hello().encode());
            }
            let has_room = stream.push(&first.freeze(), &Bytes::new());
            assert!(has_room, "an empty queue accepts anything");
            self.out.push(stream);
        }
    }

    /// Passes on what has been said so far.
    pub fn write(&mut self, quic: &mut Connection) {
        for stream in &mut self.out {
            stream.write(quic);
        }
    }
}

/// The exchange with a client, which has a single stream.
#[derive(Default)]
pub struct ClientGreeting {
    stream: Option<InStream>,
}

impl ClientGreeting {
    /// Returns the stream when the Hello of the client has arrived.
    pub fn advance(
        &mut self,
        quic: &mut Connection,
        manners: &Manners,
    ) -> Result<Option<InStream>, HandshakeError> {
        if self.stream.is_none() {
            let stream = quic.accept(Dir::Bi);
            self.stream = stream.map(|id| InStream::new(id, HELLO_FRAME_BYTES_MAX));
        }
        let Some(stream) = &mut self.stream else {
            return Ok(None);
        };
        let Some(frame) = stream.one(quic).map_err(HandshakeError::Read)? else {
            return Ok(None);
        };
        stream.allow(manners.limits.request_bytes_max);
        Hello::decode(frame, &manners.local.hello())?.expect(None)?;
        Ok(self.stream.take())
    }
}

/// The certificate presented by the other side.
pub fn peer_certificate(quic: &Connection) -> Option<CertificateDer<'static>> {
    let chain = quic.peer_identity()?;
    let chain = chain.downcast::<Vec<CertificateDer<'static>>>().ok()?;
    chain.first().cloned()
}
