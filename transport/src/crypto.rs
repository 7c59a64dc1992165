//! The cryptographic algorithms that TLS may use.

mod key;
mod packets;
mod records;

use std::fmt;
use std::sync::{Arc, LazyLock};

use rustls::crypto::ring::cipher_suite::{
    TLS13_AES_128_GCM_SHA256, TLS13_AES_256_GCM_SHA384, TLS13_CHACHA20_POLY1305_SHA256,
};
use rustls::crypto::{CipherSuiteCommon, CryptoProvider};
use rustls::{CipherSuite, SupportedCipherSuite, Tls13CipherSuite};

use self::key::Variant::{Aegis128L, Aegis128X2, Aegis128X4};
use self::packets::Packets;
use self::records::Records;
use crate::version::Role;

/// The numbers of our suites, from the range for private use. The registered ones derive nonces of 16 bytes, and rustls can only
/// derive 12.
const AEGIS_128L_NUMBER: u16 = 0xff53;
const AEGIS_128X2_NUMBER: u16 = 0xff54;
const AEGIS_128X4_NUMBER: u16 = 0xff55;

static AEGIS_128L: LazyLock<Tls13CipherSuite> =
    LazyLock::new(|| suite(AEGIS_128L_NUMBER, &Records(Aegis128L), &Packets(Aegis128L)));
static AEGIS_128X2: LazyLock<Tls13CipherSuite> = LazyLock::new(|| {
    suite(
        AEGIS_128X2_NUMBER,
        &Records(Aegis128X2),
        &Packets(Aegis128X2),
    )
});
static AEGIS_128X4: LazyLock<Tls13CipherSuite> = LazyLock::new(|| {
    suite(
        AEGIS_128X4_NUMBER,
        &Records(Aegis128X4),
        &Packets(Aegis128X4),
    )
});

/// What encrypts and authenticates the bytes of a connection. TLS agrees on it in the handshake. See
/// docs/decisions/56-the-cipher.md.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Cipher {
    /// AEGIS-128L (RFC 10032), which needs less CPU time. AES-GCM takes its place unless both sides want it, and both have an x86-64
    /// processor with AES and AVX, or an AArch64 processor with AES. Two replicas whose processors have VAES use AEGIS-128X2.
    /// If both sides also have AVX-512, they use AEGIS-128X4, whether they are replicas or clients.
    #[default]
    Aegis,
    /// Only the suites of TLS 1.3 itself (RFC 8446), with AES-128-GCM first.
    AesGcm,
}

impl Cipher {
    /// What is offered in its name on this processor.
    #[must_use]
    pub fn available(self) -> Cipher {
        match has_aes_instructions() {
            true => self,
            false => Cipher::AesGcm,
        }
    }
}

impl fmt::Display for Cipher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Cipher::Aegis => "AEGIS",
            Cipher::AesGcm => "AES-128-GCM",
        })
    }
}

/// The suites for connections with somebody in this role, the best first. Keys of 128 bits are preferred: they are sufficient against
/// any known attacker.
pub fn provider(cipher: Cipher, role: Role) -> Arc<CryptoProvider> {
    provider_for(cipher, role, AesWidth::of_this_processor())
}

fn provider_for(cipher: Cipher, role: Role, width: AesWidth) -> Arc<CryptoProvider> {
    // Between replicas, most bytes travel in long packets. Many clients only ever send short ones.
    let ours: &[&'static Tls13CipherSuite] = match (cipher.available(), width, role) {
        (Cipher::AesGcm, ..) => &[],
        (Cipher::Aegis, AesWidth::Four, Role::Peer) => &[&AEGIS_128X4, &AEGIS_128X2, &AEGIS_128L],
        (Cipher::Aegis, AesWidth::Four, Role::Client) => &[&AEGIS_128X4, &AEGIS_128L],
        (Cipher::Aegis, AesWidth::Two, Role::Peer) => &[&AEGIS_128X2, &AEGIS_128L],
        (Cipher::Aegis, ..) => &[&AEGIS_128L],
    };
    let ours = ours.iter().copied().map(SupportedCipherSuite::Tls13);
    let standard = [
        TLS13_AES_128_GCM_SHA256,
        TLS13_AES_256_GCM_SHA384,
        TLS13_CHACHA20_POLY1305_SHA256,
    ];
    Arc::new(CryptoProvider {
        cipher_suites: ours.chain(standard).collect(),
        ..rustls::crypto::ring::default_provider()
    })
}

fn suite(number: u16, records: &'static Records, packets: &'static Packets) -> Tls13CipherSuite {
    let with_sha256 = TLS13_AES_128_GCM_SHA256.tls13().expect("of TLS 1.3");
    Tls13CipherSuite {
        common: CipherSuiteCommon {
            suite: CipherSuite::from(number),
            hash_provider: with_sha256.common.hash_provider,
            confidentiality_limit: key::MESSAGES_MAX,
        },
        hkdf_provider: with_sha256.hkdf_provider,
        aead_alg: records,
        quic: Some(packets),
    }
}

/// Without them, the library would compute AES in software, which is slow and may leak keys through its timing.
fn has_aes_instructions() -> bool {
    #[cfg(target_arch = "x86_64")]
    return is_x86_feature_detected!("aes") && is_x86_feature_detected!("avx");
    #[cfg(target_arch = "aarch64")]
    return std::arch::is_aarch64_feature_detected!("aes");
    #[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
    false
}

/// How many blocks of AES one instruction computes.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(not(target_arch = "x86_64"), allow(dead_code))]
enum AesWidth {
    One,
    Two,
    Four,
}

impl AesWidth {
    fn of_this_processor() -> AesWidth {
        #[cfg(target_arch = "x86_64")]
        if is_x86_feature_detected!("vaes") && is_x86_feature_detected!("avx2") {
            return match is_x86_feature_detected!("avx512f") {
                true => AesWidth::Four,
                false => AesWidth::Two,
            };
        }
        AesWidth::One
    }
}

#[cfg(test)]
pub mod tests;
