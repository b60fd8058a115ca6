//! Measures the memory of a node after many log entries of one decision each, which takes a quiet cluster hours.

use quorate_harness::client::Outcome;
use quorate_harness::cluster::{Cluster, ClusterBuilder};

use crate::report::{Figure, format_count, ratio};
use crate::rows::PREFIX;
use crate::{memory, previous, servers};

const ENTRIES: u32 = 300_000;
const CLIENTS: u32 = 1000;

pub async fn measure() -> Result<Vec<Figure>, String> {
    let this = servers::cluster().await?;
    let previous = servers::start(ClusterBuilder::new(3).with_lock_of(&this).program(&previous::program()?)).await?;
    let (own, other) = tokio::try_join!(grow(&this, "this build"), grow(&previous, "previous"))?;
    let mut figures = vec![own, other];
    figures.push(ratio(&figures, "this build", "previous"));
    Ok(figures)
}

/// The figure has a value for each node.
async fn grow(cluster: &Cluster, name: &str) -> Result<Figure, String> {
    let mut client = cluster.node(cluster.leader().await).client();
    for entry in 1..=ENTRIES {
        if client.increment(&format!("{PREFIX}{}", entry % CLIENTS)).await != Outcome::Admitted {
            return Err(format!("{name}: not reported, because request {entry} was not admitted"));
        }
        if entry % (ENTRIES / 10) == 0 {
            println!("{name}: {} of {} entries", format_count(entry), format_count(ENTRIES));
        }
    }
    Ok(Figure::mebibytes(name, &memory::settled_memory(cluster).await?))
}
