use std::io::{Read, Write};

use proptest::prelude::*;
use rustls::client::Resumption;
use rustls::quic::HeaderProtectionKey;
use rustls::{ClientConfig, ClientConnection, Connection, ServerConfig, ServerConnection};
use synod_engine::ids::{ClusterId, ReplicaId};

use super::key::{Key, Secret, Variant};
use super::*;
use crate::tls::client_config;
use crate::version::Version;
use crate::{Identity, replica_name, tls_over_tcp};

fn hex(text: &str) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&text[at..at + 2], 16).unwrap();
    (0..text.len()).step_by(2).map(byte).collect()
}

/// The third vector of AEGIS-128L in RFC 10032. Its nonce results from each of these numbers.
#[test]
fn a_message_is_sealed_as_in_the_standard() {
    for (iv, number) in [
        ("100002000000000000000000", 0),
        ("100002000102030405060708", 0x0102_0304_0506_0708),
    ] {
        let iv: [u8; 12] = hex(iv).try_into().unwrap();
        let key = Key::new(
            Aegis128L,
            &hex("10010000000000000000000000000000"),
            iv.into(),
        );
        let mut contents: Vec<u8> = (0..32).collect();
        let tag = key.seal(number, &hex("0001020304050607"), &mut contents);
        let sealed = "79d94593d8c2119d7e8fd9b8fc77845c5c077a05b2528b6ac54b563aed8efe84";
        assert_eq!(contents, hex(sealed));
        assert_eq!(tag[..], hex("cc6f3372f6aa1bb82388d695c3962d9a"));
    }
}

/// The second vectors of AEGIS-128X2 and AEGIS-128X4 in RFC 10032.
#[test]
fn a_message_is_sealed_as_in_the_standard_by_the_wide_variants() {
    let seal = |variant| {
        let key = Key::new(variant, &Vec::from_iter(0..16), [0; 12].into());
        let nonce = std::array::from_fn(|at| 16 + at as u8);
        let mut contents = [4, 5, 6, 7].repeat(30);
        let tag = key.seal_with(&nonce, &[1, 2, 3, 4].repeat(2), &mut contents);
        [contents[..8].into(), contents[112..].into(), tag.to_vec()]
    };
    let tag = "1aebc200804f405cab637f2adebb6d77";
    let expected = ["5795544301997f93", "b38f43d5a5ee062f", tag];
    assert_eq!(seal(Aegis128X2), expected.map(hex));
    let tag = "0e56ab94e2e85db80f9d54010caabfb4";
    let expected = ["e836118562f4479c", "594b8dd64aed2a7e", tag];
    assert_eq!(seal(Aegis128X4), expected.map(hex));
}

/// The example of draft-denis-tls-aegis has the mask 60ede1c811.
#[test]
fn a_header_is_hidden_as_in_the_draft() {
    let secret = Secret::new(&hex("000102030405060708090a0b0c0d0e0f"));
    let (mut first, mut number) = (0x43, [0; 4]);
    let sample = hex("101112131415161718191a1b1c1d1e1f");
    secret
        .encrypt_in_place(&sample, &mut first, &mut number)
        .unwrap();
    assert_eq!((first, number), (0x43, [0xed, 0xe1, 0xc8, 0x11]));
}

#[test]
fn no_more_of_a_header_is_hidden_than_the_standard_says() {
    let secret = Secret::new(&[7; 16]);
    for (plain, expected) in [
        (0x40, (0x1f, [0xff, 0, 0, 0])),
        (0x42, (0x1f, [0xff, 0xff, 0xff, 0])),
        (0xc1, (0x0f, [0xff, 0xff, 0, 0])),
    ] {
        let mut flipped = (0, 0);
        for sample in (0..64).map(|byte| [byte; 16]) {
            let (mut first, mut number) = (plain, [0; 4]);
            secret
                .encrypt_in_place(&sample, &mut first, &mut number)
                .unwrap();
            flipped.0 |= first ^ plain;
            flipped.1 |= u32::from_be_bytes(number);
            secret
                .decrypt_in_place(&sample, &mut first, &mut number)
                .unwrap();
            assert_eq!((first, number), (plain, [0; 4]));
        }
        assert_eq!((flipped.0, flipped.1.to_be_bytes()), expected);
    }
}

proptest! {
    #[test]
    fn only_what_was_sealed_can_be_opened(
        variant in prop::sample::select::<Variant>(vec![Aegis128L, Aegis128X2, Aegis128X4]),
        plain in prop::collection::vec(any::<u8>(), 0..600),
        number in 0..1_u64 << 62,
        place: prop::sample::Index,
        bit in 0..8_u8,
    ) {
        let (key, mut sealed) = (Key::new(variant, &[7; 16], [9; 12].into()), plain.clone());
        let tag = key.seal(number, b"header", &mut sealed);
        sealed.extend(tag);
        let open = |number, header: &[u8], mut sealed: Vec<u8>| {
            let length = key.open(number, header, &mut sealed).ok()?;
            Some(sealed[..length].to_vec())
        };
        prop_assert_eq!(open(number, b"header", sealed.clone()), Some(plain));
        prop_assert_eq!(open(number ^ 1 << (8 * bit), b"header", sealed.clone()), None);
        prop_assert_eq!(open(number, b"headed", sealed.clone()), None);
        let at = place.index(sealed.len());
        prop_assert_eq!(open(number, b"header", sealed[..at].to_vec()), None);
        sealed[at] ^= 1 << bit;
        prop_assert_eq!(open(number, b"header", sealed), None);
    }
}

/// What two replicas agree on if both want this cipher.
pub fn suite_between_replicas(cipher: Cipher) -> CipherSuite {
    match (cipher.available(), AesWidth::of_this_processor()) {
        (Cipher::Aegis, AesWidth::Four) => AEGIS_128X4_NUMBER.into(),
        (Cipher::Aegis, AesWidth::Two) => AEGIS_128X2_NUMBER.into(),
        (Cipher::Aegis, AesWidth::One) => AEGIS_128L_NUMBER.into(),
        (Cipher::AesGcm, _) => CipherSuite::TLS13_AES_128_GCM_SHA256,
    }
}

/// What is agreed on instead of a variant of AEGIS if this processor has no instructions for it.
fn where_available(number: u16) -> CipherSuite {
    match Cipher::Aegis.available() {
        Cipher::Aegis => number.into(),
        Cipher::AesGcm => CipherSuite::TLS13_AES_128_GCM_SHA256,
    }
}

/// Passes on records until there are none.
fn carry(from: &mut Connection, to: &mut Connection) {
    while from.wants_write() {
        let mut records = Vec::new();
        from.write_tls(&mut records).unwrap();
        let mut rest = &records[..];
        while !rest.is_empty() {
            to.read_tls(&mut rest).unwrap();
            to.process_new_packets().unwrap();
        }
    }
}

fn identity(cipher: Cipher) -> Identity {
    static OF_BOTH_ENDS: LazyLock<Identity> =
        LazyLock::new(|| Identity::for_test(ClusterId(7), ReplicaId(1)));
    OF_BOTH_ENDS.clone().with_cipher(cipher)
}

/// The suite with which a message gets from one end to the other.
fn agreed(caller: Arc<ClientConfig>, called: ServerConfig) -> CipherSuite {
    let name = replica_name(ClusterId(7), ReplicaId(1)).try_into().unwrap();
    let caller = ClientConnection::new(caller, name);
    let called = ServerConnection::new(Arc::new(called));
    let (mut caller, mut called) = (caller.unwrap().into(), called.unwrap().into());
    for _ in 0..2 {
        carry(&mut caller, &mut called);
        carry(&mut called, &mut caller);
    }
    let (sent, mut read) = ([0x5a; 10_000], [0; 10_000]);
    caller.writer().write_all(&sent).unwrap();
    carry(&mut caller, &mut called);
    called.reader().read_exact(&mut read).unwrap();
    assert_eq!(read, sent);
    called.negotiated_cipher_suite().unwrap().suite()
}

fn calling(role: Role, cipher: Cipher) -> Arc<ClientConfig> {
    let calling = (role, Version::NEWEST);
    client_config(&identity(cipher), calling, Resumption::disabled()).unwrap()
}

fn accepting(cipher: Cipher) -> ServerConfig {
    tls_over_tcp(&identity(cipher), Role::Peer).unwrap().1
}

#[test]
fn aegis_is_used_only_if_both_ends_want_it() {
    use Cipher::{Aegis, AesGcm};
    for (caller, called, expected) in [
        (Aegis, Aegis, Aegis),
        (Aegis, AesGcm, AesGcm),
        (AesGcm, Aegis, AesGcm),
        (AesGcm, AesGcm, AesGcm),
    ] {
        let suite = agreed(calling(Role::Peer, caller), accepting(called));
        assert_eq!(
            suite,
            suite_between_replicas(expected),
            "{caller} calls {called}"
        );
    }
}

#[test]
fn a_client_offers_its_own_variants_over_both_transports() {
    let expected = provider(Cipher::Aegis, Role::Client).cipher_suites[0].suite();
    let (over_tcp, _) = tls_over_tcp(&identity(Cipher::Aegis), Role::Client).unwrap();
    for client in [calling(Role::Client, Cipher::Aegis), Arc::new(over_tcp)] {
        assert_eq!(agreed(client, accepting(Cipher::Aegis)), expected);
    }
}

/// An earlier release offers what a processor with narrower instructions does. The library can compute each variant on any of them.
#[test]
fn unlike_processors_agree_on_the_widest_variant_that_suits_both() {
    use AesWidth::{Four, One, Two};
    for (role, caller, called, expected) in [
        (Role::Peer, Four, Four, AEGIS_128X4_NUMBER),
        (Role::Peer, Four, Two, AEGIS_128X2_NUMBER),
        (Role::Peer, Two, Four, AEGIS_128X2_NUMBER),
        (Role::Peer, Four, One, AEGIS_128L_NUMBER),
        (Role::Peer, One, Four, AEGIS_128L_NUMBER),
        (Role::Client, Four, Four, AEGIS_128X4_NUMBER),
        (Role::Client, Four, Two, AEGIS_128L_NUMBER),
        (Role::Client, Two, Four, AEGIS_128L_NUMBER),
    ] {
        let identity = identity(Cipher::Aegis);
        let offered = provider_for(Cipher::Aegis, role, caller);
        let calling = ClientConfig::builder_with_provider(offered)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(identity.roots())
            .with_no_client_auth();
        let known = provider_for(Cipher::Aegis, Role::Peer, called);
        let accepting = ServerConfig::builder_with_provider(known)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(identity.chain(), identity.key());
        assert_eq!(
            agreed(Arc::new(calling), accepting.unwrap()),
            where_available(expected),
            "{role:?}: {caller:?} calls {called:?}"
        );
    }
}
