//! What a published file must not tell: paths, and the names of the machine and its user.

/// Names that many machines have, and words that results have anyway.
const COMMON: [&str; 5] = ["localhost", "root", "synod", "replica", "client"];
/// A shorter name is found everywhere.
const NAME_LETTERS_MIN: usize = 4;

/// The names of this machine and of whoever runs this. Those of another machine are not known here.
pub fn own_names() -> Vec<String> {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").ok();
    let user = ["USER", "LOGNAME"].map(|name| std::env::var(name).ok());
    let names = user.into_iter().chain([host]).flatten();
    let names = names.map(|name| name.trim().to_owned());
    names
        .filter(|name| name.len() >= NAME_LETTERS_MIN && !COMMON.contains(&name.as_str()))
        .collect()
}

/// The first path or name in a text. Devices are part of the description of a machine.
pub fn first_private<'a>(text: &'a str, names: &[String]) -> Option<&'a str> {
    let is_of_word = |letter: char| letter.is_alphanumeric() || "/._-~+".contains(letter);
    text.split(|letter| !is_of_word(letter)).find(|word| {
        let below = word.strip_prefix('/').or_else(|| word.strip_prefix("~/"));
        let is_path = below.is_some_and(|below| {
            below.starts_with(char::is_alphabetic)
                && below.contains('/')
                && !below.starts_with("dev/")
        });
        let mut parts = word.split('/').map(|part| part.trim_end_matches('.'));
        is_path || parts.any(|part| names.iter().any(|name| name == part))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_and_names_are_found_and_units_and_devices_are_not() {
        let names = ["alice".to_owned(), "rack-7.example".to_owned()];
        for (text, expected) in [
            ("\"synod run --data /mnt/nvme/x\"", Some("/mnt/nvme/x")),
            ("--out=~/a/b", Some("~/a/b")),
            ("host rack-7.example: down", Some("rack-7.example")),
            ("--out alice/results", Some("alice/results")),
            (
                "\"device\": \"/dev/mapper/vg\", \"mount_point\": \"/\"",
                None,
            ),
            (
                "5,000/s, malice, harness/scenarios/a.toml, HISTFAAA/b/c+",
                None,
            ),
        ] {
            assert_eq!(first_private(text, &names), expected, "{text}");
        }
    }
}
