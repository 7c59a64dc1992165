//! The certificate with which a client calls, which can be renewed while the client runs.

use std::sync::{Arc, Mutex, MutexGuard};

use synod_engine::ids::ClusterId;
use tokio::sync::watch;

use super::Client;
use super::dialling::Dialling;
use crate::counters::Counters;
use crate::identity::Identity;
use crate::renewal::{Renewable, Renewal};
use crate::{Holder, IdentityError, TransportError};

/// They are shared by all clients that were made from the same one.
pub struct Credentials {
    cluster: ClusterId,
    current: Mutex<(Identity, Dialling)>,
    renewals: watch::Sender<()>,
    counters: Counters,
}

impl Client {
    /// A handle that gives this client a renewed certificate, and with it all that share its connections or sockets. Sessions and
    /// connections go on, even if a replica's key is now revoked. The next connections use the new certificate, which has to name the same client, and a full handshake.
    pub fn renewal(&self) -> Renewal {
        Renewal::new(&self.connections.credentials)
    }
}

impl Credentials {
    pub fn new(cluster: ClusterId, identity: &Identity) -> Result<Arc<Self>, TransportError> {
        Ok(Arc::new(Credentials {
            cluster,
            current: Mutex::new((identity.clone(), Dialling::new(identity)?)),
            renewals: watch::Sender::new(()),
            counters: Counters::default(),
        }))
    }

    /// The settings for the next call.
    pub fn dialling(&self) -> Dialling {
        self.lock().1.clone()
    }

    /// It changes with the next renewal.
    pub fn renewals(&self) -> watch::Receiver<()> {
        self.renewals.subscribe()
    }

    fn lock(&self) -> MutexGuard<'_, (Identity, Dialling)> {
        self.current.lock().expect("no holder of them panics")
    }
}

impl Renewable for Credentials {
    fn renew(&self, identity: Identity) -> Result<(), TransportError> {
        // The sessions belong to that name.
        let client = self.identity().client(self.cluster)?;
        if identity.client(self.cluster)? != client {
            let certificate = identity.certificate_path().to_owned();
            let name = Holder::Client(client).name(self.cluster);
            return Err(IdentityError::Name { certificate, name }.into());
        }
        let dialling = Dialling::new(&identity)?;
        *self.lock() = (identity, dialling);
        self.renewals.send_replace(());
        Ok(())
    }

    fn identity(&self) -> Identity {
        self.lock().0.clone()
    }

    fn counters(&self) -> &Counters {
        &self.counters
    }
}
