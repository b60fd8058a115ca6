//! Each client's peak: its most requests, denied or not, within any span of a window.

use std::collections::VecDeque;

use quorate_limits::{Algorithm, Date, Limit};

/// The `window` that a limit's spec has.
pub(super) fn window_ns(limit: &Limit) -> Option<u64> {
    (!limit.has_periods() && limit.algorithm != Algorithm::Concurrency).then_some(limit.window_ns)
}

#[derive(Clone, Copy)]
pub(super) struct Arrival {
    /// The index of the request.
    pub request: u32,
    /// Clients are numbered from 0, in the order of their first requests.
    pub client: u32,
}

/// The peaks of one policy's clients. Its windows share one queue, so a request takes 8 bytes however many limits there are.
pub(super) struct Peaks {
    /// The requests within the longest window, oldest first.
    recent: VecDeque<Arrival>,
    /// Shortest first.
    windows: Vec<WindowPeaks>,
}

struct WindowPeaks {
    length_ns: u64,
    /// How many requests at the end of [`Peaks::recent`] it contains.
    requests: usize,
    clients: Vec<ClientLoad>,
}

#[derive(Clone, Copy, Default)]
pub(super) struct ClientLoad {
    current: u32,
    pub peak: u32,
}

impl Peaks {
    pub fn new(mut windows_ns: Vec<u64>) -> Self {
        windows_ns.sort_unstable();
        windows_ns.dedup();
        let windows =
            windows_ns.into_iter().map(|length_ns| WindowPeaks { length_ns, requests: 0, clients: Vec::new() });
        Self { recent: VecDeque::new(), windows: windows.collect() }
    }

    /// Requests must arrive in the order of time.
    pub fn add(&mut self, arrival: Arrival, date_of: impl Fn(u32) -> Date) {
        let now = date_of(arrival.request);
        let client = arrival.client as usize;
        for window in &mut self.windows {
            while let Some(oldest) = self.recent.get(self.recent.len() - window.requests)
                && now.0 - date_of(oldest.request).0 >= window.length_ns
            {
                window.clients[oldest.client as usize].current -= 1;
                window.requests -= 1;
            }
            if window.clients.len() <= client {
                window.clients.resize(client + 1, ClientLoad::default());
            }
            let load = &mut window.clients[client];
            load.current += 1;
            load.peak = load.peak.max(load.current);
            window.requests += 1;
        }
        self.recent.push_back(arrival);
        let needed = self.windows.last().map_or(0, |longest| longest.requests);
        while self.recent.len() > needed {
            self.recent.pop_front();
        }
    }

    /// By the number of the client.
    pub fn within(&self, window_ns: u64) -> &[ClientLoad] {
        self.windows.iter().find(|window| window.length_ns == window_ns).map_or(&[], |window| &window.clients)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_a_whole_window_apart_are_in_no_common_span() {
        let times = [0, 9, 9, 10, 11, 19, 500];
        let mut peaks = Peaks::new(vec![100, 10, 10]);
        for (request, client) in (0..).zip([0, 0, 1, 0, 0, 1, 0]) {
            peaks.add(Arrival { request, client }, |request| Date(times[request as usize]));
        }
        let within = |ns| peaks.within(ns).iter().map(|load| load.peak).collect::<Vec<_>>();
        assert_eq!([within(10), within(100)], [[3, 1], [4, 2]]);
        assert_eq!(peaks.recent.len(), 1);
    }
}
