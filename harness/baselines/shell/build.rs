//! Notes whether the build is profile-guided, because only programs that were optimised alike are compared.

fn main() {
    let flags = std::env::var("CARGO_ENCODED_RUSTFLAGS").unwrap_or_default();
    let is_guided = flags.contains("profile-use");
    println!("cargo::rustc-env=SYNOD_PROFILE_GUIDED={is_guided}");
    println!("cargo::rerun-if-changed=build.rs");
}
