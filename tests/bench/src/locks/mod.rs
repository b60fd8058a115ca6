//! Measures locks: how many clients can acquire and release, next to etcd on the same host, and what idle ones cost.
//!
//! Both services have three members, which flush each change to disk before they acknowledge it. They take turns in
//! each row, so a host that gets slower or faster affects both.

use std::time::Duration;

use self::etcd::Etcd;
use self::idle::IdleLocks;
use self::load::{LockLoad, LockService, Pairs};
use super::Options;
use super::process::Process;
use super::report::{Figure, format_value};
use quorate_harness::cluster::{Cluster, ClusterBuilder};

mod etcd;
mod http;
mod idle;
mod load;

#[derive(Clone, Copy, Debug)]
struct LockRow {
    name: &'static str,
    clients: usize,
    /// Whether all clients want the same lock. Each pair then hands it over to the next client.
    is_contended: bool,
}

const ROWS: [LockRow; 4] = [
    LockRow { name: "lock and unlock, 1 client", clients: 1, is_contended: false },
    LockRow { name: "lock and unlock, 64 clients", clients: 64, is_contended: false },
    LockRow { name: "lock and unlock, 256 clients", clients: 256, is_contended: false },
    LockRow { name: "one lock for 64 clients", clients: 64, is_contended: true },
];

/// The results of one row, in the order of the rounds.
#[derive(Clone, Debug, Default)]
struct Samples {
    quorate: Vec<Pairs>,
    etcd: Vec<Pairs>,
}

/// Measures everything about locks, and prints its progress.
pub async fn measure(options: Options) -> Result<Vec<Figure>, String> {
    let samples = throughputs(options).await?;
    println!("idle locks: a separate cluster, {} locks", format_value(f64::from(idle::LOCKS)));
    let IdleLocks { leader, busiest, bytes } = idle::measure().await?;
    let mut figures = figures(&samples);
    figures.push(Figure::new("50,000 idle locks, leader", "% of a core", vec![100.0 * leader]));
    figures.push(Figure::new("50,000 idle locks, busiest node", "% of a core", vec![100.0 * busiest]));
    figures.push(Figure::new("memory per idle lock", "bytes", vec![bytes]));
    Ok(figures)
}

async fn throughputs(options: Options) -> Result<[Samples; ROWS.len()], String> {
    let cluster = ClusterBuilder::new(3).exclusive().start().await;
    let etcd = Etcd::start([11, 12, 13].map(|host| cluster.spare_address(host)), cluster.dir()).await?;
    let mut samples: [Samples; ROWS.len()] = Default::default();
    for run in 1..=options.runs {
        for (row, samples) in ROWS.into_iter().zip(&mut samples) {
            for (service, samples) in
                [(LockService::Quorate, &mut samples.quorate), (LockService::Etcd, &mut samples.etcd)]
            {
                let pairs = measure_row(row, service, &cluster, &etcd, Duration::from_secs(options.seconds)).await?;
                let rate = format_value(pairs.rate);
                println!("run {run} of {}: {:<28} {service:?}: {rate} pairs/s", options.runs, row.name);
                samples.push(pairs);
            }
        }
    }
    Ok(samples)
}

async fn measure_row(
    row: LockRow,
    service: LockService,
    cluster: &Cluster,
    etcd: &Etcd,
    span: Duration,
) -> Result<Pairs, String> {
    let leader = async || match service {
        LockService::Quorate => cluster.leader().await,
        LockService::Etcd => etcd.leader().await,
    };
    let (mut targets, processes) = match service {
        LockService::Quorate => (cluster.addresses(), cluster.nodes().iter().map(|node| Process(node.pid())).collect()),
        LockService::Etcd => (etcd.addresses(), etcd.processes()),
    };
    let first = leader().await;
    // A single client uses the leader of either service.
    targets.rotate_left(first);
    let LockRow { name, clients, is_contended } = row;
    let load = LockLoad { service, targets, processes, clients, is_contended, span };
    let pairs = load.run().await.map_err(|why| format!("{name}: not reported, because {why}"))?;
    if leader().await != first {
        println!("the leader changed: the clients waited for the election");
    }
    Ok(pairs)
}

fn figures(samples: &[Samples]) -> Vec<Figure> {
    let values = |samples: &[Pairs], take: fn(&Pairs) -> f64| samples.iter().map(take).collect::<Vec<_>>();
    let rows = || ROWS.iter().zip(samples);
    let services = |samples: &Samples| [("Quorate", samples.quorate.clone()), ("etcd", samples.etcd.clone())];
    let mut figures = vec![];
    for (row, samples) in rows() {
        let unit = if row.is_contended { "hand-overs/s" } else { "pairs/s" };
        for (service, samples) in services(samples) {
            figures.push(Figure::new(format!("{}: {service}", row.name), unit, values(&samples, |pairs| pairs.rate)));
        }
        // Divides each run by etcd's run of the same round.
        let ratios = samples.quorate.iter().zip(&samples.etcd).map(|(quorate, etcd)| quorate.rate / etcd.rate);
        figures.push(Figure::new(format!("{}: Quorate / etcd", row.name), "ratio", ratios.collect()));
    }
    for (row, samples) in rows() {
        for (service, samples) in services(samples) {
            for (who, take) in [("", (|pairs| pairs.cpu) as fn(&Pairs) -> f64), (" clients", |pairs| pairs.load_cpu)] {
                let name = format!("{}, processor time: {service}{who}", row.name);
                figures.push(Figure::new(name, "s per million pairs", values(&samples, take)));
            }
        }
    }
    figures
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_run_is_divided_by_the_run_of_etcd_in_the_same_round() {
        let pairs = |rate| Pairs { rate, cpu: 1.0, load_cpu: 2.0 };
        let samples = Samples { quorate: vec![pairs(10.0), pairs(30.0)], etcd: vec![pairs(5.0), pairs(10.0)] };
        let figures = figures(&vec![samples; ROWS.len()]);
        for row in ROWS {
            let name = format!("{}: Quorate / etcd", row.name);
            let ratio = figures.iter().find(|figure| figure.name == name).map(|figure| figure.runs.clone());
            assert_eq!(ratio, Some(vec![2.0, 3.0]), "{name}");
        }
        let clients = figures.iter().find(|figure| figure.name.ends_with("processor time: etcd clients"));
        assert_eq!(clients.map(|figure| figure.runs.clone()), Some(vec![2.0, 2.0]));
    }
}
