//! What each side announces during the handshake (RFC 9000, section 18).

use std::time::Duration;

use quinn_proto::ConnectionId;
use quinn_proto::transport_parameters::TransportParameters;

use super::varint;

/// With this, a process that has lost a connection proves that it once had it.
pub type ResetToken = [u8; 16];

/// Longer idle timeouts are as good as none, and sums of this can't overflow.
const IDLE_TIMEOUT_MAX: Duration = Duration::from_secs(86_400);

/// The parameters of one side. Limits concern what is sent to it.
#[derive(Clone, Copy)]
pub struct Parameters {
    /// The id that packets to this side bear.
    pub id: ConnectionId,
    /// Only the side that was called has one.
    pub reset_token: Option<ResetToken>,
    pub idle_timeout: Duration,
    pub packet_bytes_max: u16,
    /// Credit in bytes: for the connection, for a stream in both directions that this side or the other one has opened, and for a
    /// stream in one direction.
    pub connection_credit: u64,
    pub own_stream_credit: u64,
    pub other_stream_credit: u64,
    pub one_way_credit: u64,
    /// How many streams may be opened, indexed by [`quinn_proto::Dir`].
    pub streams_max: [u64; 2],
    /// Its acknowledgements give delays in microseconds, divided by two to this power.
    pub ack_delay_exponent: u32,
    pub ack_delay_max: Duration,
    /// Present if it can be told how often to acknowledge (draft-ietf-quic-ack-frequency).
    pub ack_delay_min: Option<Duration>,
}

impl Parameters {
    /// Quinn has checked their ranges, but only shows them in the form in which they travel.
    pub fn of(checked: &TransportParameters) -> Parameters {
        let mut parameters = Parameters {
            id: ConnectionId::new(&[]),
            reset_token: None,
            idle_timeout: IDLE_TIMEOUT_MAX,
            packet_bytes_max: u16::MAX,
            connection_credit: 0,
            own_stream_credit: 0,
            other_stream_credit: 0,
            one_way_credit: 0,
            streams_max: [0; 2],
            ack_delay_exponent: 3,
            ack_delay_max: Duration::from_millis(25),
            ack_delay_min: None,
        };
        let mut written = Vec::new();
        checked.write(&mut written);
        let mut rest = &written[..];
        while let Some(name) = varint::take(&mut rest) {
            let value = varint::take_counted(&mut rest).expect("quinn has written it");
            parameters.set(name, value);
        }
        parameters
    }

    fn set(&mut self, name: u64, value: &[u8]) {
        let number = varint::take(&mut &value[..]).unwrap_or_default();
        match name {
            0x01 if number > 0 => {
                self.idle_timeout = Duration::from_millis(number).min(IDLE_TIMEOUT_MAX);
            }
            0x02 => self.reset_token = value.try_into().ok(),
            0x03 => self.packet_bytes_max = u16::try_from(number).unwrap_or(u16::MAX),
            0x04 => self.connection_credit = number,
            0x05 => self.own_stream_credit = number,
            0x06 => self.other_stream_credit = number,
            0x07 => self.one_way_credit = number,
            0x08 => self.streams_max[0] = number,
            0x09 => self.streams_max[1] = number,
            0x0a => self.ack_delay_exponent = number as u32,
            0x0b => self.ack_delay_max = Duration::from_millis(number),
            0x0f => self.id = ConnectionId::new(value),
            0xff04_de1b => self.ack_delay_min = Some(Duration::from_micros(number)),
            _ => {}
        }
    }
}
