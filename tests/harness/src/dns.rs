//! A DNS server for tests. A test can change its records while nodes run.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::rdata::{A, AAAA};
use hickory_proto::rr::{Name, RData, Record, RecordType};
use parking_lot::Mutex;

/// Long, so that a test notices a client that caches records.
const TTL_SECONDS: u32 = 3600;

type Names = HashMap<Name, Vec<IpAddr>>;

/// A DNS server over UDP. It stops when it is dropped.
#[derive(Debug)]
pub struct DnsServer {
    address: SocketAddr,
    names: Arc<Mutex<Names>>,
    stopping: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl DnsServer {
    /// Starts a server that knows no names. With port 0 in `bind`, the system chooses the port.
    pub fn start(bind: SocketAddr) -> Self {
        let socket = UdpSocket::bind(bind).unwrap();
        let address = socket.local_addr().unwrap();
        let names: Arc<Mutex<Names>> = Arc::default();
        let stopping: Arc<AtomicBool> = Arc::default();
        let thread = std::thread::spawn({
            let (names, stopping) = (Arc::clone(&names), Arc::clone(&stopping));
            move || serve(&socket, &names, &stopping)
        });
        Self { address, names, stopping, thread: Some(thread) }
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Sets the addresses of `name`. With none, the name exists but has no address records.
    pub fn set(&self, name: &str, addresses: Vec<IpAddr>) {
        self.names.lock().insert(parse(name), addresses);
    }

    /// Removes `name`; queries for it return NXDOMAIN.
    pub fn remove(&self, name: &str) {
        self.names.lock().remove(&parse(name));
    }
}

impl Drop for DnsServer {
    fn drop(&mut self) {
        self.stopping.store(true, Ordering::SeqCst);
        // Any datagram wakes the thread, which then sees `stopping`.
        let waker = UdpSocket::bind((self.address.ip(), 0)).unwrap();
        waker.send_to(&[], self.address).unwrap();
        if let Some(thread) = self.thread.take() {
            thread.join().unwrap();
        }
    }
}

fn parse(name: &str) -> Name {
    let mut name = Name::from_ascii(name).unwrap().to_lowercase();
    name.set_fqdn(true);
    name
}

fn serve(socket: &UdpSocket, names: &Mutex<Names>, stopping: &AtomicBool) {
    let mut buffer = [0; 4096];
    loop {
        let (length, from) = socket.recv_from(&mut buffer).unwrap();
        if stopping.load(Ordering::SeqCst) {
            return;
        }
        if let Ok(question) = Message::from_vec(&buffer[..length]) {
            let response = response(question, &names.lock());
            // The client may be gone.
            let _ = socket.send_to(&response.to_vec().unwrap(), from);
        }
    }
}

fn response(question: Message, names: &Names) -> Message {
    let mut response = question.into_response();
    response.metadata.authoritative = true;
    response.metadata.recursion_available = true;
    let Some(query) = response.queries.first().cloned() else { return response };
    let Some(addresses) = names.get(&query.name().to_lowercase()) else {
        response.metadata.response_code = ResponseCode::NXDomain;
        return response;
    };
    let records = addresses.iter().filter_map(|address| match (address, query.query_type()) {
        (IpAddr::V4(ip), RecordType::A) => Some(RData::A(A(*ip))),
        (IpAddr::V6(ip), RecordType::AAAA) => Some(RData::AAAA(AAAA(*ip))),
        _ => None,
    });
    let records: Vec<_> = records.map(|data| Record::from_rdata(query.name().clone(), TTL_SECONDS, data)).collect();
    response.add_answers(records);
    response
}
