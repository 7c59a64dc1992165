//! Measures what it costs to encrypt one packet as QUIC does: with the AES-128-GCM of ring and of aws-lc, and with three variants of AEGIS.
//!
//! ```text
//! cargo run --release --package synod-cryptography
//! ```
//! The libraries take turns. Each figure is the median of all turns, with the lowest and the highest. A second table shows
//! what would be saved if a packet were not copied before it is encrypted.

use std::hint::black_box;
use std::time::{Duration, Instant};

/// A packet without commands, one of a network with an MTU of 1500, one of 9000, and one of the loopback interface.
const PACKET_BYTES: [usize; 4] = [40, 1_424, 8_924, 65_000];
/// The header of a packet, which is authenticated and not encrypted.
const HEADER: [u8; 20] = [0x4f; 20];
const KEY: [u8; 16] = [7; 16];
const TURNS: usize = 15;
const TURN: Duration = Duration::from_millis(50);
/// Contents that fit into the cache of a core, and some that fit into no cache.
const SOURCE_BYTES: [usize; 2] = [256 << 10, 256 << 20];

fn nonce(number: u64) -> [u8; 12] {
    let mut nonce = [0; 12];
    nonce[4..].copy_from_slice(&number.to_be_bytes());
    nonce
}

/// Nanoseconds for each call during one turn.
fn time(mut encrypt: impl FnMut(u64)) -> f64 {
    let (began, mut calls) = (Instant::now(), 0);
    while began.elapsed() < TURN {
        for _ in 0..64 {
            encrypt(calls);
            calls += 1;
        }
    }
    began.elapsed().as_nanos() as f64 / calls as f64
}

fn with_ring(packet: &mut [u8]) -> f64 {
    use ring::aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
    let key = UnboundKey::new(&AES_128_GCM, &KEY).expect("a key of the right length");
    let key = LessSafeKey::new(key);
    time(|number| {
        let nonce = Nonce::assume_unique_for_key(nonce(number));
        let tag = key.seal_in_place_separate_tag(nonce, Aad::from(&HEADER), packet);
        black_box(&tag.expect("a packet is not too long"));
    })
}

fn with_aws_lc(packet: &mut [u8]) -> f64 {
    use aws_lc_rs::aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
    let key = UnboundKey::new(&AES_128_GCM, &KEY).expect("a key of the right length");
    let key = LessSafeKey::new(key);
    time(|number| {
        let nonce = Nonce::assume_unique_for_key(nonce(number));
        let tag = key.seal_in_place_separate_tag(nonce, Aad::from(&HEADER), packet);
        black_box(&tag.expect("a packet is not too long"));
    })
}

fn with_aegis(packet: &mut [u8]) -> f64 {
    use aegis::aegis128l::Aegis128L;
    time(|number| {
        let cipher = Aegis128L::<16>::new(&KEY, &u128::from(number).to_le_bytes());
        black_box(cipher.encrypt_in_place(packet, &HEADER));
    })
}

fn with_wide_aegis(packet: &mut [u8]) -> f64 {
    use aegis::aegis128x2::Aegis128X2;
    time(|number| {
        let cipher = Aegis128X2::<16>::new(&KEY, &u128::from(number).to_le_bytes());
        black_box(cipher.encrypt_in_place(packet, &HEADER));
    })
}

fn with_widest_aegis(packet: &mut [u8]) -> f64 {
    use aegis::aegis128x4::Aegis128X4;
    time(|number| {
        let cipher = Aegis128X4::<16>::new(&KEY, &u128::from(number).to_le_bytes());
        black_box(cipher.encrypt_in_place(packet, &HEADER));
    })
}

fn summary(mut times: Vec<f64>) -> String {
    times.sort_by(f64::total_cmp);
    let (lowest, highest) = (times[0], times[times.len() - 1]);
    format!("{:.0} ({lowest:.0}–{highest:.0})", times[times.len() / 2])
}

/// The contents of a packet lie elsewhere, and are the next ones of `source` each time.
fn from_elsewhere(source: &[u8], packet: &mut [u8], copies: bool) -> f64 {
    use aegis::aegis128l::Aegis128L;
    let mut contents = source.chunks_exact(packet.len()).cycle();
    time(|number| {
        let contents = contents.next().expect("the source is longer than a packet");
        let cipher = Aegis128L::<16>::new(&KEY, &u128::from(number).to_le_bytes());
        if copies {
            packet.copy_from_slice(contents);
            black_box(cipher.encrypt_in_place(packet, &HEADER));
        } else {
            let mut encryptor = cipher.encryptor(&HEADER);
            encryptor.update(contents, packet);
            black_box(encryptor.finalize());
        }
    })
}

fn compare_copying() {
    println!(
        "\n| Bytes | Source, KiB | Copied and encrypted, ns | In one pass, ns |\n|--:|--:|--:|--:|"
    );
    for source in SOURCE_BYTES.map(|bytes| vec![1; bytes]) {
        for bytes in PACKET_BYTES {
            let mut packet = vec![1; bytes];
            let mut turn = |copies| from_elsewhere(&source, &mut packet, copies);
            let (copied, direct) = (0..TURNS).map(|_| (turn(true), turn(false))).unzip();
            let times = [copied, direct].map(summary).join(" | ");
            println!("| {bytes} | {} | {times} |", source.len() >> 10);
        }
    }
}

fn main() {
    println!(
        "| Bytes | ring, ns | aws-lc, ns | AEGIS-128L, ns | AEGIS-128X2, ns | AEGIS-128X4, ns |\n|--:|--:|--:|--:|--:|--:|"
    );
    for bytes in PACKET_BYTES {
        let (mut packet, mut times) = (vec![1; bytes], [const { Vec::new() }; 5]);
        for _ in 0..TURNS {
            let ways = [
                with_ring,
                with_aws_lc,
                with_aegis,
                with_wide_aegis,
                with_widest_aegis,
            ];
            for (way, times) in ways.iter().zip(&mut times) {
                times.push(way(&mut packet));
            }
        }
        println!("| {bytes} | {} |", times.map(summary).join(" | "));
    }
    compare_copying();
}
