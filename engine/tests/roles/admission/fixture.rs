//! A door before a session table, and requests to knock with.

use super::*;

/// A run of commands, each of `bytes` bytes that say its number.
pub fn request(session: SessionId, first: u64, count: u32, bytes: usize) -> Request {
    let mut commands = BytesMut::new();
    for number in first..first + u64::from(count) {
        commands.put_u32_le(bytes as u32);
        commands.put_bytes(number as u8, bytes);
    }
    Request {
        session,
        first: CommandNumber(first),
        acknowledged: CommandNumber(0),
        count,
        commands: commands.freeze(),
    }
}

/// Opens a session of a client without a name.
pub fn open(token: u64) -> Entry {
    let owner = Owner::UNNAMED;
    Entry::Open { token, owner }
}

pub struct Fixture {
    pub admission: Admission,
    pub sessions: Sessions,
    pub limits: Limits,
    pub session: SessionId,
    pub has_room: bool,
    pub slot: u64,
    pub now: Time,
}

impl Fixture {
    pub fn new() -> Fixture {
        let mut fixture = Fixture {
            admission: Admission::default(),
            sessions: Sessions::default(),
            limits: Limits::default(),
            session: session_id(Slot(1), 0),
            has_room: true,
            slot: 0,
            now: Time(0),
        };
        fixture.execute(&open(1));
        fixture.attach(CLIENT, fixture.session, 1);
        fixture
    }

    pub fn execute(&mut self, entry: &Entry) -> ApplyOutcome {
        self.slot += 1;
        let mut machine = LogMachine::default();
        let slot = Slot(self.slot);
        self.sessions
            .apply(slot, 0, entry, &mut machine, &mut Scratch::default())
    }

    pub fn open(&mut self, token: u64, client: ClientId) -> OpenVerdict {
        self.admission
            .open(self.now, client, token, &mut self.sessions)
    }

    /// Another leader makes room.
    pub fn evict_first(&mut self) {
        let first = self.sessions.candidates(Owner::UNNAMED, None).next();
        let rank = first.expect("there are sessions");
        let (session, active) = (rank.session, rank.active);
        self.execute(&Entry::Evict { session, active });
    }

    pub fn end_turn(&mut self) {
        self.admission.end_turn(self.now, 0, &self.sessions);
    }

    pub fn attach(&mut self, client: ClientId, session: SessionId, token: u64) -> AttachVerdict {
        let applied = Slot(self.slot);
        self.admission
            .attach(client, session, token, &self.sessions, applied)
    }

    /// The frame that answers a request that executes now.
    pub fn frame(&mut self, first: u64, count: u32) -> Bytes {
        match self.execute(&request(self.session, first, count, 1).into()) {
            ApplyOutcome::Executed(frame) => frame,
            other => panic!("{other:?}"),
        }
    }

    pub fn offer(&mut self, request: Request) -> RequestVerdict {
        let (sessions, limits) = (&self.sessions, &self.limits);
        self.admission
            .admit(CLIENT, request, sessions, self.has_room, limits)
    }

    pub fn admit(&mut self, first: u64, count: u32) -> RequestVerdict {
        self.offer(request(self.session, first, count, 1))
    }

    pub fn admitted(&self, first: u64, count: u32) -> RequestVerdict {
        RequestVerdict::Admit(request(self.session, first, count, 1))
    }
}
