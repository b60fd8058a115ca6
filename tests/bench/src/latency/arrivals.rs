//! Sends requests at a pace, and measures each response time from the moment when its request was due.

use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use super::timer::Timer;

#[derive(Clone, Copy, Debug)]
pub enum Pace {
    /// Requests per second at equal distances, whether earlier ones have a response or not.
    Fixed(u32),
    /// As many at random times, as from independent clients (a Poisson process).
    Random(u32),
    /// One request after the other.
    OneClient,
}

/// Runs a load on one thread, because a hand-over to another would be part of each response time.
pub async fn on_one_thread<T: Send + 'static>(
    load: impl AsyncFnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    let run = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.map_err(|error| error.to_string())?.block_on(load())
    };
    tokio::task::spawn_blocking(run).await.map_err(|error| error.to_string())?
}

/// Returns the response times in milliseconds, sorted. `call` gets the number of its request.
pub async fn send<F>(pace: Pace, span: Duration, call: impl Fn(u32) -> F) -> Result<Vec<f64>, String>
where
    F: Future<Output = Result<(), String>> + Send + 'static,
{
    let measure = |number, due: Instant| {
        let response = call(number);
        async move { response.await.map(|()| due.elapsed().as_secs_f64() * 1000.0) }
    };
    let (began, mut times) = (Instant::now(), vec![]);
    if let Some(offsets) = offsets(pace, span) {
        let (mut clock, mut calls) = (Timer::new().map_err(|error| error.to_string())?, JoinSet::new());
        for (number, offset) in (0..).zip(offsets) {
            clock.wait_until(began + offset).await.map_err(|error| error.to_string())?;
            calls.spawn(measure(number, began + offset));
        }
        times = calls.join_all().await.into_iter().collect::<Result<_, _>>()?;
    } else {
        while began.elapsed() < span {
            times.push(measure(times.len() as u32, Instant::now()).await?);
        }
    }
    times.sort_by(f64::total_cmp);
    Ok(times)
}

/// When each request is due; `None` for one client.
fn offsets(pace: Pace, span: Duration) -> Option<Vec<Duration>> {
    let numbers = |rate: u32| 0..rate * span.as_secs() as u32;
    let mut offsets: Vec<_> = match pace {
        Pace::Fixed(rate) => numbers(rate).map(|number| Duration::from_secs(number.into()) / rate).collect(),
        Pace::Random(rate) => numbers(rate).map(|_| span.mul_f64(rand::random())).collect(),
        Pace::OneClient => return None,
    };
    offsets.sort_unstable();
    Some(offsets)
}
