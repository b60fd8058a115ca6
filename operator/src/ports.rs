//! The ports of a limiter pod. Running pods have them in their template, so they never change.

/// For HTTP clients.
pub const HTTP_PORT: u16 = 8080;
/// For Envoy.
pub const GRPC_PORT: u16 = 8081;
/// For clients of the Redis protocol, if the spec asks for it.
pub const REDIS_PORT: u16 = 6379;
/// For changes by the operator.
pub const ADMIN_PORT: u16 = 8180;
/// For probes and Prometheus, from the second generation of the pod template on.
pub const HEALTH_PORT: u16 = 8380;
/// For Raft between nodes (TCP).
pub const RAFT_PORT: u16 = 50001;
/// For gossip between nodes (UDP).
pub const GOSSIP_PORT: u16 = 50011;
