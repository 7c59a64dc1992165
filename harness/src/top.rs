//! `synod top`: a running cluster at a glance.

mod figures;

use std::io::IsTerminal;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::Args;
use synod_cluster::fleet::each;
use synod_engine::ids::ReplicaId;
use synod_engine::wire::client::ReplicaStatus;
use synod_node::client_failure::failed;
use synod_process::failure::Unanswered;
use synod_process::interrupt;
use synod_process::numbers::{duration, short_time};
use synod_process::output::say;
use synod_process::screen::Screen;
use synod_transport::{Address, Client, ClientConfig};

use crate::connection::{self, ConnectionArguments};
use figures::Figures;

/// A status takes the replica some microseconds, and the view nobody can read.
const INTERVAL_MIN: Duration = Duration::from_millis(100);
/// A replica that runs answers at once.
const ANSWER_MAX: Duration = Duration::from_secs(1);

#[derive(Args)]
#[command(after_help = TOP_EXAMPLES)]
pub struct TopArguments {
    #[command(flatten)]
    connection: ConnectionArguments,
    /// How often to look; the rates are those since the look before
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = interval)]
    interval: Duration,
    /// Print one view, after one interval, and end
    #[arg(long)]
    once: bool,
    /// Print one JSON object a line for each view
    #[arg(long)]
    json: bool,
}

fn interval(text: &str) -> Result<Duration, String> {
    match duration(text)? {
        interval if interval < INTERVAL_MIN => Err(format!(
            "at least {} is expected",
            short_time(INTERVAL_MIN.as_millis() as u64)
        )),
        interval => Ok(interval),
    }
}

/// What a replica said, and when; `None` if it did not answer.
pub struct Look {
    id: ReplicaId,
    address: Address,
    said: Option<(Instant, ReplicaStatus)>,
}

pub fn run(arguments: &TopArguments) -> anyhow::Result<()> {
    connection::block_on(watch(arguments))
}

/// Until Ctrl-C, which is how it is meant to end.
async fn watch(arguments: &TopArguments) -> anyhow::Result<()> {
    interrupt::listen()?;
    let config = connection::resolve_members(&arguments.connection).await?;
    let replicas = connect(&config)?;
    let is_live = !arguments.once && !arguments.json && std::io::stdout().is_terminal();
    let screen = is_live.then(Screen::enter).transpose()?;
    let mut before = look(&replicas).await;
    loop {
        tokio::select! {
            () = tokio::time::sleep(arguments.interval) => {}
            heard = interrupt::interrupted() => return match arguments.once {
                // A script would take the lack of a view for a success.
                true => Err(heard?.into()),
                false => heard.map(drop),
            },
        }
        let now = look(&replicas).await;
        let figures = Figures::between(&before, &now);
        match &screen {
            Some(screen) => screen.show(&figures.text())?,
            None if arguments.json => say!("{}", serde_json::to_string(&figures)?)?,
            None => say!("{}", figures.text())?,
        }
        if arguments.once {
            let is_answered = now.iter().any(|look| look.said.is_some());
            let why = "no replica answers: `synod admin status` says why";
            return match is_answered {
                true => Ok(()),
                false => Err(Unanswered(why.into()).into()),
            };
        }
        before = now;
    }
}

type Watched = (ReplicaId, Address, Arc<Client>);

/// Each replica has a connection of its own, so that the view does not depend on who leads, and costs no handshakes.
fn connect(config: &ClientConfig) -> anyhow::Result<Vec<Watched>> {
    let replicas = config.replicas.iter().map(|(id, address)| {
        let mut config = config.clone();
        config.replicas = vec![(*id, address.clone())];
        config.deadline = config.deadline.min(ANSWER_MAX);
        let client = Client::observe(config).map_err(failed)?;
        Ok((*id, address.clone(), Arc::new(client)))
    });
    replicas.collect()
}

async fn look(replicas: &[Watched]) -> Vec<Look> {
    let asked = each(replicas.to_vec(), |(id, address, client)| async move {
        let status = client.status(id).await.ok();
        let said = status.map(|status| (Instant::now(), status));
        Look { id, address, said }
    });
    asked.await
}

const TOP_EXAMPLES: &str = "\
Examples:\n\
\x20 synod top --config client.toml                       until Ctrl-C\n\
\x20 synod top --config client.toml --once --json         the same figures for a script\n\
\n\
`disk` is how long 99 % of the writes took at most until they were durable. The stages are those of the leader, in the order in\n\
which a command passes through them; docs/metrics.md says what each of them is. Queues are shown in percent of their limits.";
