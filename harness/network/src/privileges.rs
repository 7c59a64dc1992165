//! What a process needs to make hosts: root, or a user namespace of its own, in which it is allowed to.

use std::fs::File;
use std::io::ErrorKind;
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::OnceLock;

use anyhow::Context;
use rustix::process::{getegid, geteuid};
use rustix::thread::{LinkNameSpaceType, UnshareFlags, move_into_link_name_space};
use synod_process::failure::usage;

use crate::kernel::unshare;
use crate::netlink::Netlink;

pub(crate) const TUN: &str = "/dev/net/tun";

/// Settings that forbid an unprivileged user namespaces, what they are then, and how to allow them.
const SETTINGS: [(&str, &str, &str); 3] = [
    (
        "kernel/apparmor_restrict_unprivileged_userns",
        "1",
        "sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0 (or give synod an AppArmor profile with `userns,`)",
    ),
    (
        "kernel/unprivileged_userns_clone",
        "0",
        "sudo sysctl -w kernel.unprivileged_userns_clone=1",
    ),
    (
        "user/max_user_namespaces",
        "0",
        "sudo sysctl -w user.max_user_namespaces=10000",
    ),
];

static GAINED: OnceLock<Result<Rights, String>> = OnceLock::new();

/// What lets this process make hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rights {
    /// Those on the whole machine.
    Machine,
    /// Those in a user namespace of its own. There, programs that lend rights, such as `fusermount3`, lend none.
    Namespace,
}

/// Lets this process make hosts, if that is possible. To be called before it starts a thread: only a process without any
/// changes its user namespace.
pub fn gain() {
    GAINED.get_or_init(|| {
        if try_host().is_ok() {
            return Ok(Rights::Machine);
        }
        let gained = enter_user_namespace().and_then(|()| try_host());
        gained.map(|()| Rights::Namespace).map_err(|error| {
            format!(
                "this machine does not let you make network namespaces ({error:#}): {}",
                remedy(Path::new("/proc/sys"))
            )
        })
    });
}

/// Why this process cannot make hosts, and what would help. `None` as well where nobody asked by [`gain`].
pub fn obstacle() -> Option<&'static str> {
    GAINED.get()?.as_ref().err().map(String::as_str)
}

/// Why this process can do nothing to packets between hosts, and what would help. `None` as well where nobody asked by
/// [`gain`].
pub fn obstacle_of_router() -> Option<String> {
    GAINED.get()?;
    let error = File::options().read(true).write(true).open(TUN).err()?;
    Some(without_tun(&error))
}

/// Why the device for the router was not opened, and what would help.
pub(crate) fn without_tun(error: &std::io::Error) -> String {
    let remedy = match error.kind() {
        ErrorKind::PermissionDenied => "sudo chmod 666 /dev/net/tun, as most systems have it",
        _ => "sudo modprobe tun; a container needs `--device /dev/net/tun`",
    };
    format!("{TUN} cannot be opened ({error}): {remedy}")
}

/// Fails if this process cannot make hosts.
pub fn expect() -> anyhow::Result<()> {
    match obstacle() {
        None => Ok(()),
        Some(why) => Err(usage(format!("{why}; or use --network loopback"))),
    }
}

/// Whether this process is in a user namespace of its own since [`gain`].
pub fn is_in_namespace() -> bool {
    GAINED.get() == Some(&Ok(Rights::Namespace))
}

/// Some machines let a process make a namespace, and refuse what it is for.
fn try_host() -> anyhow::Result<()> {
    let own = File::open("/proc/thread-self/ns/net").context("no namespaces")?;
    unshare(UnshareFlags::NEWNET).context("a network namespace")?;
    let made = Netlink::open().and_then(|netlink| netlink.add_bridge("probe"));
    move_into_link_name_space(own.as_fd(), Some(LinkNameSpaceType::Network))
        .context("the way back into the namespace of the machine")?;
    made.context("a device")
}

/// We stay who we are in it: files belong to whom they belonged. But nobody returns from it to the network of the machine,
/// so this process gets one of its own to return to.
fn enter_user_namespace() -> anyhow::Result<()> {
    let (user, group) = (geteuid().as_raw(), getegid().as_raw());
    unshare(UnshareFlags::NEWUSER | UnshareFlags::NEWNET).context("a user namespace")?;
    for (file, text) in [
        ("setgroups", "deny".to_owned()),
        ("gid_map", format!("{group} {group} 1")),
        ("uid_map", format!("{user} {user} 1")),
    ] {
        std::fs::write(format!("/proc/self/{file}"), text)
            .with_context(|| format!("the {file} of a user namespace"))?;
    }
    let netlink = Netlink::open().context("no netlink")?;
    netlink.set_up("lo").context("the loopback interface")
}

fn remedy(settings: &Path) -> &'static str {
    let is = |(name, value, _): &&(&str, &str, &str)| {
        let text = std::fs::read_to_string(settings.join(name));
        text.is_ok_and(|text| text.trim() == *value)
    };
    SETTINGS.iter().find(is).map_or(
        "run it as root; a container needs `--cap-add SYS_ADMIN --cap-add NET_ADMIN` and `--security-opt apparmor=unconfined`",
        |(_, _, remedy)| remedy,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remedy_is_for_the_setting_that_forbids() {
        let settings = tempfile::tempdir().expect("a folder");
        for folder in ["kernel", "user"] {
            std::fs::create_dir(settings.path().join(folder)).expect("made");
        }
        assert!(remedy(settings.path()).contains("as root"));
        for (name, value, expected) in SETTINGS {
            let file = settings.path().join(name);
            std::fs::write(&file, format!("{value}\n")).expect("written");
            assert_eq!(remedy(settings.path()), expected);
            std::fs::write(&file, "7\n").expect("written");
        }
        assert!(remedy(settings.path()).contains("as root"));
    }
}
