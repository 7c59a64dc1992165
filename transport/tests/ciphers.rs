//! Replicas that want different ciphers.

use synod_transport::{Cipher, Limits};

use crate::common::{Cluster, identity, linked, start};

#[tokio::test]
async fn replicas_with_different_ciphers_link_and_new_certificates_change_no_cipher() {
    let cluster = Cluster::new(2);
    let mut strict = cluster.config(1, Limits::default());
    strict.identity = strict.identity.with_cipher(Cipher::AesGcm);
    let (one, _inbox_one) = start(strict).expect("it starts");
    let (_two, _inbox_two) = start(cluster.config(2, Limits::default())).expect("it starts");
    linked(&one, 1).await;
    let read_again = identity(cluster.directory.path(), "replica-1");
    one.renewal().renew(read_again).expect("it is good");
    let cipher = one.renewal().identity().map(|identity| identity.cipher());
    assert_eq!(cipher, Some(Cipher::AesGcm));
}
