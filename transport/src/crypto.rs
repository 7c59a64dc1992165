//! The cryptographic algorithms that TLS may use.

use std::sync::{Arc, LazyLock, OnceLock};

use rustls::crypto::ring::cipher_suite::{
    TLS13_AES_128_GCM_SHA256, TLS13_AES_256_GCM_SHA384, TLS13_CHACHA20_POLY1305_SHA256,
};
use rustls::crypto::{CipherSuiteCommon, CryptoProvider};
use rustls::{SupportedCipherSuite, Tls13CipherSuite};

use crate::key_regions::Observed;

/// The suite of rustls, except that it notes where QUIC's keys are.
static AES_128_GCM: LazyLock<Tls13CipherSuite> = LazyLock::new(|| {
    static QUIC: OnceLock<Observed> = OnceLock::new();
    let suite = TLS13_AES_128_GCM_SHA256.tls13().expect("it is of TLS 1.3");
    let quic = suite.quic.expect("QUIC begins with this suite");
    Tls13CipherSuite {
        common: CipherSuiteCommon { ..suite.common },
        quic: Some(QUIC.get_or_init(|| Observed(quic))),
        ..*suite
    }
});

/// AES-128-GCM is preferred: with AES instructions it costs a third of ChaCha20, and 128 bits are sufficient against
/// any known attacker.
pub fn provider() -> Arc<CryptoProvider> {
    let mut provider = rustls::crypto::ring::default_provider();
    provider.cipher_suites = vec![
        SupportedCipherSuite::Tls13(&AES_128_GCM),
        TLS13_AES_256_GCM_SHA384,
        TLS13_CHACHA20_POLY1305_SHA256,
    ];
    Arc::new(provider)
}
