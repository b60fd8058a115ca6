//! Measures the throughput of the kinds of requests that `peers` does not compare with other servers.

use crate::process::Process;
use crate::report::Figure;
use crate::rows::{BATCHES, RequestKind, Row, SINGLES};
use crate::throughput::{self, Target};
use crate::{Options, servers};

const ROWS: [Row; 7] = [
    BATCHES,
    Row { name: "exact single, one hot key", keys: 1, ..SINGLES },
    Row { name: "exact single, denied", kind: RequestKind::Denied, keys: 1000, ..SINGLES },
    Row { name: "leased single, one hot key", kind: RequestKind::Leased, keys: 1, ..SINGLES },
    Row { name: "leased single, 1000 keys", kind: RequestKind::Leased, keys: 1000, ..SINGLES },
    Row { name: "linearizable check", kind: RequestKind::Check, ..SINGLES },
    Row { name: "exact single, 3000 connections a node", connections: 3000, ..SINGLES },
];

pub async fn measure(options: Options) -> Result<Vec<Figure>, String> {
    let cluster = servers::cluster().await?;
    let mut figures = throughput::measure(options, &ROWS.map(|row| (row, Target::plain(&cluster)))).await?;
    let peaks: Result<Vec<_>, _> = servers::processes(&cluster).into_iter().map(Process::memory_peak).collect();
    figures.push(Figure::mebibytes("peak memory of a node", &peaks?));
    Ok(figures)
}
