//! `synod certs`: certificates are made, added, renewed and listed.

use std::path::Path;

use anyhow::Context;
use synod_engine::ids::{ClusterId, ReplicaId};
use synod_node::certificates::{draw_cluster, left, list, parse_cluster};
use synod_process::failure::usage;
use synod_process::folder_lock::FolderLock;
use synod_process::log::note;
use synod_process::output::{make_folder, say};
use synod_process::table::Table;
use synod_process::utc::{readable, unix_seconds_now};
use synod_transport::{AuthorityKey, Certificate, CertificateSet, ClientIdentity, Holder};

use crate::cli::CertsArguments;

pub fn run(arguments: &CertsArguments) -> anyhow::Result<()> {
    let Some(directory) = &arguments.out else {
        let directory = arguments
            .show
            .as_ref()
            .context("--out or --show is given")?;
        return show(directory, arguments.json);
    };
    let given = arguments.cluster.as_deref().map(parse_cluster).transpose();
    let given = given.map_err(|error| usage(format!("--cluster: {error}")))?;
    let is_whole_set = !arguments.renew && arguments.add.is_empty();
    if is_whole_set {
        make_folder(directory)?;
    }
    // Two commands would take each other's temporary files, and pair a certificate with the wrong key.
    let _lock = FolderLock::take(directory, "`synod certs`")?;
    if arguments.renew {
        renew(directory, given, arguments)
    } else if is_whole_set {
        make(directory, given, arguments)
    } else {
        let set = open(directory, given)?;
        add(&set, &arguments.add, arguments)
    }
}

/// A new set, or what is missing of one.
fn make(
    directory: &Path,
    given: Option<ClusterId>,
    arguments: &CertsArguments,
) -> anyhow::Result<()> {
    let set = if CertificateSet::exists(directory) {
        open(directory, given)?
    } else {
        let cluster = given.map_or_else(draw_cluster, Ok)?;
        let now = unix_seconds_now();
        CertificateSet::make(directory, cluster, AuthorityKey::Kept, now).map_err(usage)?
    };
    let mut holders: Vec<Holder> = (1..=arguments.replicas)
        .map(|id| Holder::Replica(ReplicaId(id)))
        .collect();
    holders.push(Holder::Client(ClientIdentity::UNNAMED));
    add(&set, &holders, arguments)?;
    say!("cluster = \"{}\"", set.cluster())?;
    note!("put the line above into every replica.toml and client.toml");
    Ok(())
}

fn open(directory: &Path, given: Option<ClusterId>) -> anyhow::Result<CertificateSet> {
    CertificateSet::open(directory, given, unix_seconds_now()).map_err(usage)
}

/// Nothing is overwritten; that all of it is there already is a mistake of the caller's.
fn add(set: &CertificateSet, holders: &[Holder], arguments: &CertsArguments) -> anyhow::Result<()> {
    let mut added = 0;
    for holder in holders {
        let path = set.path(holder);
        if set.issue(holder, set.life(arguments.days)).map_err(usage)? {
            added += 1;
            note!("{}: the certificate of {holder}", path.display());
        } else {
            note!("{}: exists already and is kept", path.display());
        }
    }
    if added == 0 {
        return Err(usage(
            "all of these certificates exist already, and nothing is overwritten: --renew replaces them",
        ));
    }
    Ok(())
}

fn renew(
    directory: &Path,
    given: Option<ClusterId>,
    arguments: &CertsArguments,
) -> anyhow::Result<()> {
    let set = open(directory, given)?;
    let holders = match arguments.only.is_empty() {
        true => set.holders().map_err(usage)?,
        false => arguments.only.clone(),
    };
    if holders.is_empty() {
        return Err(usage(format!(
            "{}: there is no certificate of cluster {} here: --add makes one",
            directory.display(),
            set.cluster()
        )));
    }
    for holder in holders {
        let life = set.life(arguments.days);
        let path = set.path(&holder);
        let what = if arguments.new_keys {
            // It is needed to revoke the old key, and is about to be overwritten.
            let old = Certificate::read_all(&path).map_err(usage)?[0].key_fingerprint;
            set.replace(&holder, life).map_err(usage)?;
            let who = match holder {
                Holder::Replica(_) => "replica and client",
                _ => "replica",
            };
            note!(
                "the old key of {holder} works until revoked.txt of every {who} has this line: {old}"
            );
            "key and certificate"
        } else {
            set.renew(&holder, life).map_err(usage)?;
            "the certificate"
        };
        let until = Certificate::read_all(&path).map_err(usage)?[0].not_after;
        let limited = match until < life.now + life.seconds {
            true => ", when the CA expires: `synod certs --help` says how to change the CA",
            false => "",
        };
        note!(
            "{}: {what} of {holder} renewed until {}{limited}",
            path.display(),
            readable(until)
        );
    }
    Ok(())
}

/// What lies in a directory of certificates.
fn show(directory: &Path, json: bool) -> anyhow::Result<()> {
    let listed = list(directory, unix_seconds_now())?;
    if json {
        return say!("{}", serde_json::to_string_pretty(&listed)?);
    }
    let mut table = Table::new(&[
        "file",
        "for",
        "until",
        "left",
        "key",
        "fingerprint of the key",
    ]);
    for each in &listed {
        table.row(&[
            each.file.as_str(),
            &each.role,
            &readable(each.not_after),
            &left(each.expires_s),
            (if each.key { "here" } else { "-" }),
            &each.key_fingerprint,
        ]);
    }
    say!("{}", table.text())
}
