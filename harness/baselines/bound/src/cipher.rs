//! The variant of AEGIS that is fastest on this processor. With a slower one than Synod has, the bound would be too low.

use aegis::aegis128l::Aegis128L;
use aegis::aegis128x2::Aegis128X2;
use aegis::aegis128x4::Aegis128X4;

pub const TAG_BYTES: usize = 16;
/// It protects nothing, and is the same everywhere.
const KEY: &[u8; 16] = &[0; 16];

/// One direction of a link.
#[derive(Default)]
pub struct Cipher {
    /// The datagrams so far, which are their nonces. So a lost one is noticed.
    count: u128,
}

/// Evaluates `$work` with the cipher of the next datagram. The variants have no trait in common.
macro_rules! with_next {
    ($self:ident, |$cipher:ident| $work:expr) => {{
        $self.count += 1;
        let nonce = &$self.count.to_le_bytes();
        match blocks_per_instruction() {
            4 => {
                let $cipher = Aegis128X4::<TAG_BYTES>::new(KEY, nonce);
                $work
            }
            2 => {
                let $cipher = Aegis128X2::<TAG_BYTES>::new(KEY, nonce);
                $work
            }
            _ => {
                let $cipher = Aegis128L::<TAG_BYTES>::new(KEY, nonce);
                $work
            }
        }
    }};
}

impl Cipher {
    pub fn seal(&mut self, plain: &[u8], sealed: &mut [u8]) -> [u8; TAG_BYTES] {
        with_next!(self, |cipher| {
            let mut encryptor = cipher.encryptor(&[]);
            encryptor.update(plain, sealed);
            encryptor.finalize()
        })
    }

    pub fn open(&mut self, contents: &mut [u8], tag: &[u8; TAG_BYTES]) -> Result<(), aegis::Error> {
        with_next!(self, |cipher| cipher.decrypt_in_place(contents, tag, &[]))
    }
}

fn blocks_per_instruction() -> u8 {
    #[cfg(target_arch = "x86_64")]
    if is_x86_feature_detected!("vaes") {
        return match is_x86_feature_detected!("avx512f") {
            true => 4,
            false => 2,
        };
    }
    1
}
