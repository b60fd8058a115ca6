//! Measures the latency of Envoy's rate limit service: next to envoyproxy/ratelimit, with slow disks, and with slow links.

pub mod arrivals;
pub mod envoy_load;
pub mod highest_rate;
pub mod regions;
mod relay;
mod timer;

use std::net::SocketAddr;
use std::time::Duration;

use quorate_harness::cluster::{Cluster, ClusterBuilder, Node};

use self::arrivals::Pace;
use self::relay::Relay;
use crate::peers::servers::Peer;
use crate::report::{Figure, combine, format_count, format_value, percentile};
use crate::usage::Usage;
use crate::{Options, cc, host, servers};

const LIGHT: Pace = Pace::Fixed(900);
const BUSY: Pace = Pace::Fixed(6000);
/// Envoy's default timeout for the rate limit service, in milliseconds.
const ENVOY_TIMEOUT: f64 = 20.0;
/// What a network volume adds to a flush.
pub const FLUSH_DELAY: Duration = Duration::from_millis(3);
/// In each direction.
const LINK_DELAY: Duration = Duration::from_millis(1);

#[derive(Clone, Copy)]
enum Service<'a> {
    Quorate(&'a Cluster),
    Ratelimit(SocketAddr),
}

pub async fn with_slow_disks(options: Options) -> Result<Vec<Figure>, String> {
    let fast = servers::cluster().await?;
    let library = cc::slow_flush_library(fast.dir(), FLUSH_DELAY)?.display().to_string();
    let slow = servers::start(ClusterBuilder::new(3).with_lock_of(&fast).set("LD_PRELOAD", library)).await?;
    let redis = Peer::Redis.start(fast.dir()).await?;
    let ratelimit = Peer::Ratelimit(redis.address).start(fast.dir()).await?;
    let flush_time = host::flush_time(fast.dir())?;
    let rows = [
        ("envoyproxy/ratelimit", Service::Ratelimit(ratelimit.address), &[LIGHT, BUSY][..]),
        ("Quorate", Service::Quorate(&fast), &[LIGHT, BUSY, Pace::OneClient]),
        ("slow disks", Service::Quorate(&slow), &[LIGHT, BUSY, Pace::OneClient]),
    ];
    let mut figures = measure(options, &rows).await?;
    // With one client the cores are mostly idle, so a flush does not wait for one.
    let times = ["slow disks, one client: flush time", "Quorate, one client: flush time"];
    let added = combine(&figures, "added flush time", "ms", times, |slow, fast| slow - fast);
    let delay = FLUSH_DELAY.as_secs_f64() * 1000.0;
    if !(0.8 * delay..1.3 * delay).contains(&added.median()) {
        return Err(format!("not reported, because flushes took {:.2} ms longer instead of {delay}", added.median()));
    }
    figures.extend(rises(&figures, ["slow disks", "Quorate"]));
    figures.extend([added, flush_time]);
    Ok(figures)
}

pub async fn with_slow_links(options: Options) -> Result<Vec<Figure>, String> {
    let near = ClusterBuilder::new(3).exclusive().build().await;
    let far = ClusterBuilder::new(3).with_lock_of(&near).build().await;
    let mut relays = vec![];
    for (cluster, delay) in [(&near, Duration::ZERO), (&far, LINK_DELAY)] {
        relays.push(Relay::between(cluster, delay).await.map_err(|error| format!("the relay: {error}"))?);
        cluster.start_nodes(..).await;
        servers::put_policies(cluster.node(0).admin_client()).await?;
    }
    let paces = &[LIGHT, BUSY, Pace::OneClient][..];
    let rows = [("no delay", Service::Quorate(&near), paces), ("slow links", Service::Quorate(&far), paces)];
    let mut figures = measure(options, &rows).await?;
    let [busy, alone] = rises(&figures, ["slow links", "no delay"]);
    // Every decision needs a round trip to a follower, which takes twice the delay.
    if alone.median() < LINK_DELAY.as_secs_f64() * 1000.0 {
        return Err(format!("not reported, because one client waited only {:.2} ms longer", alone.median()));
    }
    figures.extend([busy, alone]);
    Ok(figures)
}

fn row_name(service: &str, pace: Pace) -> String {
    match pace {
        Pace::Fixed(rate) | Pace::Random(rate) => format!("{service}, {}/s", format_count(rate)),
        Pace::OneClient => format!("{service}, one client"),
    }
}

/// How much longer the median response of the first service takes than that of the second.
fn rises(figures: &[Figure], services: [&str; 2]) -> [Figure; 2] {
    [BUSY, Pace::OneClient].map(|pace| {
        let [slow, fast] = services.map(|service| row_name(service, pace));
        let name = format!("{slow}: rise of p50");
        let rise = |slow: f64, fast: f64| slow - fast;
        combine(figures, &name, "ms", [&format!("{slow}: p50"), &format!("{fast}: p50")], rise)
    })
}

/// Measures each service at each of its paces, in rounds.
async fn measure(options: Options, services: &[(&str, Service<'_>, &[Pace])]) -> Result<Vec<Figure>, String> {
    let mut rows = vec![];
    for (name, service, paces) in services {
        println!("warming up: {name}");
        sample(*service, BUSY, Duration::from_secs(1)).await?;
        rows.extend(paces.iter().map(|pace| (row_name(name, *pace), *service, *pace)));
    }
    let mut figures: Vec<Figure> = vec![];
    for run in 1..=options.runs {
        for (row, service, pace) in &rows {
            let values = sample(*service, *pace, options.span()).await;
            let values = values.map_err(|why| format!("{row}: not reported, because {why}"))?;
            println!("run {run} of {}: {row:<32} p50 {} ms", options.runs, format_value(values[0].2));
            for (what, unit, value) in values {
                let name = format!("{row}: {what}");
                match figures.iter_mut().find(|figure| figure.name == name) {
                    Some(figure) => figure.runs.push(value),
                    None => figures.push(Figure::new(name, unit, vec![value])),
                }
            }
        }
        // Neither side of a difference is always first.
        rows.reverse();
    }
    Ok(figures)
}

/// The name, unit and value of each figure of one run, p50 first.
async fn sample(
    service: Service<'_>,
    pace: Pace,
    span: Duration,
) -> Result<Vec<(&'static str, &'static str, f64)>, String> {
    let (times, flush_time) = match service {
        Service::Ratelimit(address) => (envoy_load::run(vec![address], pace, span).await?, None),
        Service::Quorate(cluster) => {
            let mut targets: Vec<_> = cluster.nodes().iter().map(Node::grpc).collect();
            targets.rotate_left(cluster.leader().await);
            let before = Usage::of(cluster).await?;
            let times = envoy_load::run(targets, pace, span).await?;
            (times, Some(Usage::of(cluster).await?.since(&before).mean_flush_ms()))
        }
    };
    let late = times.iter().filter(|time| **time > ENVOY_TIMEOUT).count();
    let mut values = vec![
        ("p50", "ms", percentile(&times, 0.5)),
        ("p99", "ms", percentile(&times, 0.99)),
        ("later than 20 ms", "%", 100.0 * late as f64 / times.len() as f64),
    ];
    values.extend(flush_time.map(|time| ("flush time", "ms", time)));
    Ok(values)
}
