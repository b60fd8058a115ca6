//! The floor of the benchmark: the least work for an answer that is on two of three disks.
//!
//! Each process has one thread, parses nothing and runs no Raft. `floor FILE` is a follower, and
//! `floor FILE FOLLOWER FOLLOWER` the leader. Both listen on a free port of 127.0.0.1 and print its address.

use std::collections::HashMap;
use std::error::Error;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};

use rustix::buffer::spare_capacity;
use rustix::event::{PollFd, PollFlags, epoll, poll};

/// What the log stores for a request: about as much as a node does.
const RECORD: [u8; 32] = [7; 32];
const RESPONSE: &[u8] =
    b"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: 15\r\n\r\n{\"result\":true}";
/// The most requests that share a flush.
const BATCH_MAX: usize = 1024;
/// The epoll key of the listener; those of clients are larger.
const LISTENER: u64 = 0;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let (path, followers) = match &arguments[..] {
        [path] => (path, None),
        [path, first, second] => (path, Some([Follower::connect(first)?, Follower::connect(second)?])),
        _ => return Err("usage: floor FILE [FOLLOWER FOLLOWER]".into()),
    };
    let (log, listener) = (File::create(path)?, TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?);
    println!("{}", listener.local_addr()?);
    match followers {
        Some(followers) => lead(&listener, log, followers)?,
        None => follow(&listener, log)?,
    }
    Ok(())
}

/// Stores what the leader sends, and acknowledges each flush with the length of the log.
fn follow(listener: &TcpListener, mut log: File) -> io::Result<()> {
    let (mut leader, _) = listener.accept()?;
    leader.set_nodelay(true)?;
    let (mut received, mut length) = (vec![0; BATCH_MAX * RECORD.len()], 0u64);
    loop {
        // The benchmark kills the leader at its end, which may reset the connection.
        let Ok(count @ 1..) = leader.read(&mut received) else { return Ok(()) };
        log.write_all(&received[..count])?;
        log.sync_data()?;
        length += count as u64;
        leader.write_all(&length.to_le_bytes())?;
    }
}

struct Follower {
    stream: TcpStream,
    /// The length of its log at its last acknowledgement.
    flushed: u64,
}

impl Follower {
    fn connect(address: &str) -> io::Result<Self> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        Ok(Self { stream, flushed: 0 })
    }
}

/// Answers all waiting clients after one flush of its own and one of a follower.
fn lead(listener: &TcpListener, mut log: File, mut followers: [Follower; 2]) -> io::Result<()> {
    let readable = epoll::create(epoll::CreateFlags::CLOEXEC)?;
    epoll::add(&readable, listener, epoll::EventData::new_u64(LISTENER), epoll::EventFlags::IN)?;
    listener.set_nonblocking(true)?;
    let (mut clients, mut last_key, mut length) = (HashMap::<u64, TcpStream>::new(), LISTENER, 0);
    let (mut events, mut request) = (Vec::with_capacity(BATCH_MAX), [0; 1024]);
    loop {
        events.clear();
        epoll::wait(&readable, spare_capacity(&mut events), None)?;
        let mut waiting = Vec::with_capacity(events.len());
        for key in events.iter().map(|event| event.data.u64()) {
            match clients.get_mut(&key).map(|client| client.read(&mut request)) {
                // A client has one small request in flight, so each read is one request.
                Some(Ok(1..)) => waiting.push(key),
                Some(_) => drop(clients.remove(&key)),
                None => {
                    while let Ok((client, _)) = listener.accept() {
                        last_key += 1;
                        client.set_nodelay(true)?;
                        epoll::add(&readable, &client, epoll::EventData::new_u64(last_key), epoll::EventFlags::IN)?;
                        clients.insert(last_key, client);
                    }
                }
            }
        }
        if waiting.is_empty() {
            continue;
        }
        let batch = RECORD.repeat(waiting.len());
        length += batch.len() as u64;
        followers.iter_mut().try_for_each(|follower| follower.stream.write_all(&batch))?;
        log.write_all(&batch)?;
        log.sync_data()?;
        await_first_flush(&mut followers, length)?;
        for key in waiting {
            // The next read notices a client that has left.
            let _ = clients.get_mut(&key).map(|client| client.write_all(RESPONSE));
        }
    }
}

fn await_first_flush(followers: &mut [Follower; 2], length: u64) -> io::Result<()> {
    while followers.iter().all(|follower| follower.flushed < length) {
        let mut polled = followers.each_ref().map(|follower| PollFd::new(&follower.stream, PollFlags::IN));
        poll(&mut polled, None)?;
        let are_readable = polled.map(|polled| !polled.revents().is_empty());
        for (follower, _) in followers.iter_mut().zip(are_readable).filter(|(_, is_readable)| *is_readable) {
            let mut flushed = [0; 8];
            follower.stream.read_exact(&mut flushed)?;
            follower.flushed = u64::from_le_bytes(flushed);
        }
    }
    Ok(())
}
