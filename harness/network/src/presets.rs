//! Networks that people know, by name. Each is a file like those that people write, to be copied and changed.

/// The machine's own loopback interface, without namespaces.
pub const LOOPBACK: &str = "loopback";
/// What most clusters have.
pub const ETHERNET: &str = "ethernet";

/// A name and the file.
pub const PRESETS: [(&str, &str); 9] = [
    (ETHERNET, include_str!("presets/ethernet.toml")),
    ("jumbo", include_str!("presets/jumbo.toml")),
    ("gigabit", include_str!("presets/gigabit.toml")),
    ("3-az", include_str!("presets/3-az.toml")),
    ("5-region", include_str!("presets/5-region.toml")),
    ("narrow", include_str!("presets/narrow.toml")),
    ("lossy-0.1", include_str!("presets/lossy-0.1.toml")),
    ("lossy-1", include_str!("presets/lossy-1.toml")),
    ("satellite", include_str!("presets/satellite.toml")),
];

pub fn find(name: &str) -> Option<&'static str> {
    let found = PRESETS.iter().find(|(preset, _)| *preset == name);
    found.map(|(_, text)| *text)
}

/// `loopback, ethernet, …`
pub fn names() -> String {
    let names = PRESETS.iter().map(|(name, _)| *name);
    std::iter::once(LOOPBACK)
        .chain(names)
        .collect::<Vec<_>>()
        .join(", ")
}

/// The first line of a file, which says what it is.
pub fn summary(text: &str) -> &str {
    text.lines().next().unwrap_or("").trim_start_matches("# ")
}
