//! Three members of etcd, and a client of its lock service.
//!
//! etcd offers locks in three ways: its clients' own recipe of transactions and watches, the gRPC service `v3lock`, and
//! that service as JSON over HTTP. `v3lock` over one connection for each member was the fastest of them, so it is
//! measured.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use prost::Message;

use crate::process::Process;
use quorate_harness::cluster::{TIMEOUT, eventually};
use quorate_harness::grpc::GrpcConnection;

const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;
/// How long a client's locks last without a renewal, in seconds: longer than any measurement.
const LEASE_SECONDS: i64 = 3600;
/// A member refuses writes at this size. The default of 2 GiB may not be enough, because it keeps every old revision.
const DATABASE_BYTES_MAX: u64 = 8 << 30;

/// Three members with etcd's default settings. They end when this is dropped.
pub struct Etcd {
    members: Vec<(Child, SocketAddr)>,
}

impl Etcd {
    /// Starts the members on these addresses, with data and logs in `dir`, and waits until they have a leader.
    pub async fn start(addresses: [Ipv4Addr; 3], dir: &Path) -> Result<Self, String> {
        let url = |address: Ipv4Addr, port: u16| format!("http://{address}:{port}");
        let peers = addresses.map(|address| format!("{address}={}", url(address, PEER_PORT))).join(",");
        let mut etcd = Self { members: vec![] };
        for address in addresses {
            let log = dir.join(format!("etcd-{address}.log"));
            let log = std::fs::File::create(&log).map_err(|error| format!("{}: {error}", log.display()))?;
            let (client_url, peer_url) = (url(address, CLIENT_PORT), url(address, PEER_PORT));
            let member = Command::new("etcd")
                .args(["--name", &address.to_string()])
                .arg("--data-dir")
                .arg(dir.join(format!("etcd-{address}")))
                .args(["--listen-client-urls", &client_url, "--advertise-client-urls", &client_url])
                .args(["--listen-peer-urls", &peer_url, "--initial-advertise-peer-urls", &peer_url])
                .args(["--initial-cluster", &peers])
                .args(["--quota-backend-bytes", &DATABASE_BYTES_MAX.to_string()])
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(log)
                .spawn()
                .map_err(|error| format!("etcd does not start ({error}); install it: apt-get install etcd-server"))?;
            etcd.members.push((member, (address, CLIENT_PORT).into()));
        }
        etcd.leader().await;
        Ok(etcd)
    }

    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.members.iter().map(|(_, address)| *address).collect()
    }

    pub fn processes(&self) -> Vec<Process> {
        self.members.iter().map(|(member, _)| Process(member.id())).collect()
    }

    /// Waits until a member reports that it is the leader, and returns its index.
    pub async fn leader(&self) -> usize {
        eventually(TIMEOUT, "a member of etcd is the leader", async || {
            for (index, address) in self.addresses().into_iter().enumerate() {
                let mut connection = GrpcConnection::open(address).await?;
                let status = "/etcdserverpb.Maintenance/Status";
                let status: StatusResponse = call(&mut connection, status, &StatusRequest {}).await?;
                if status.header.is_some_and(|header| header.member_id == status.leader) {
                    return Ok(index);
                }
            }
            Err("no member reports that it is the leader".to_owned())
        })
        .await
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        for (member, _) in &mut self.members {
            // It may have exited by itself.
            let _ = member.kill();
            let _ = member.wait();
        }
    }
}

/// A client with a lease, which it keeps for all its locks.
pub struct EtcdSession {
    connection: GrpcConnection,
    lease: i64,
    /// The key of the lock that it holds.
    key: Vec<u8>,
}

impl EtcdSession {
    /// Opens a session over a connection that other sessions may use too.
    pub async fn open(mut connection: GrpcConnection) -> Result<Self, String> {
        let request = LeaseGrantRequest { ttl: LEASE_SECONDS };
        let lease: LeaseGrantResponse = call(&mut connection, "/etcdserverpb.Lease/LeaseGrant", &request).await?;
        Ok(Self { connection, lease: lease.id, key: vec![] })
    }

    /// Acquires a lock, and waits for it as long as necessary. Returns the revision at which it got the lock, which
    /// grows with each holder.
    pub async fn acquire(&mut self, lock: &str) -> Result<u64, String> {
        let request = LockRequest { name: lock.into(), lease: self.lease };
        let response: LockResponse = call(&mut self.connection, "/v3lockpb.Lock/Lock", &request).await?;
        self.key = response.key;
        Ok(response.header.unwrap_or_default().revision)
    }

    /// Releases the lock that it acquired last.
    pub async fn release(&mut self) -> Result<(), String> {
        let request = UnlockRequest { key: std::mem::take(&mut self.key) };
        call::<UnlockResponse>(&mut self.connection, "/v3lockpb.Lock/Unlock", &request).await.map(|_| ())
    }
}

async fn call<T: Message + Default>(
    connection: &mut GrpcConnection,
    path: &str,
    request: &impl Message,
) -> Result<T, String> {
    let response = connection.call(path, &[], &request.encode_to_vec()).await?;
    if response.status != 0 {
        return Err(format!("etcd: {path}: status {}: {}", response.status, response.message));
    }
    T::decode(response.body).map_err(|error| format!("etcd: {path}: {error}"))
}

// The messages have only the fields that are used here.

#[derive(Clone, PartialEq, Message)]
struct ResponseHeader {
    #[prost(uint64, tag = "2")]
    member_id: u64,
    #[prost(uint64, tag = "3")]
    revision: u64,
}

#[derive(Clone, PartialEq, Message)]
struct StatusRequest {}

#[derive(Clone, PartialEq, Message)]
struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
    /// The member id of the leader; 0 if there is none.
    #[prost(uint64, tag = "4")]
    leader: u64,
}

#[derive(Clone, PartialEq, Message)]
struct LeaseGrantRequest {
    #[prost(int64, tag = "1")]
    ttl: i64,
}

#[derive(Clone, PartialEq, Message)]
struct LeaseGrantResponse {
    #[prost(int64, tag = "2")]
    id: i64,
}

#[derive(Clone, PartialEq, Message)]
struct LockRequest {
    #[prost(bytes = "vec", tag = "1")]
    name: Vec<u8>,
    #[prost(int64, tag = "2")]
    lease: i64,
}

#[derive(Clone, PartialEq, Message)]
struct LockResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
    #[prost(bytes = "vec", tag = "2")]
    key: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct UnlockRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct UnlockResponse {}
