//! etcd and kube-apiserver on loopback, with the resource definitions. There are no controllers and no kubelets.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use quorate_harness::certificates::create_certificates;
use quorate_harness::client::Client;
use quorate_harness::cluster::{Cluster, TIMEOUT, poll_every};
use quorate_harness::files::{repository_text, target_folder};
use serde_json::json;

use super::api::{Api, CLUSTERS, OVERRIDES, POLICIES, POLL};
use super::audit::{self, Requests};
use super::daemon::Daemon;

const API_PORT: u16 = 6443;
const STARTS_WITHIN: Duration = Duration::from_mins(2);
const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

/// The programs end when this is dropped.
pub struct ControlPlane {
    dir: PathBuf,
    address: SocketAddr,
    authority: String,
    token: String,
    programs: [Daemon; 2],
}

impl ControlPlane {
    /// Uses the directory of `host` and the address of its first node, which need not run.
    pub async fn start(host: &Cluster) -> Result<Self, String> {
        let (dir, ip) = (host.dir().join("control-plane"), host.node(0).ip());
        create_certificates(&dir, host);
        let authority = fs::read_to_string(dir.join("ca.crt")).map_err(|error| error.to_string())?;
        let address = SocketAddr::new(ip, API_PORT);
        let [token, operator_token] = [random_token()?, random_token()?];
        let tokens = format!("{token},bench,1,system:masters\n{operator_token},operator,2,system:masters\n");
        let kubeconfig = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "bench",
            "clusters": [{
                "name": "bench",
                "cluster": {"server": format!("https://{address}"), "certificate-authority": dir.join("ca.crt")},
            }],
            "users": [{"name": "operator", "user": {"token": operator_token}}],
            "contexts": [{"name": "bench", "context": {"cluster": "bench", "user": "operator"}}],
        });
        let kubeconfig = kubeconfig.to_string();
        for (name, text) in [("tokens.csv", &*tokens), ("audit.yaml", audit::POLICY), ("kubeconfig", &kubeconfig)] {
            fs::write(dir.join(name), text).map_err(|error| format!("{name}: {error}"))?;
        }
        let programs = [start_etcd(&dir, address)?, start_api_server(&dir, address)?];
        let mut control_plane = Self { dir, address, authority, token, programs };
        control_plane.install_definitions().await?;
        Ok(control_plane)
    }

    async fn install_definitions(&mut self) -> Result<(), String> {
        let mut api = self.api();
        poll_every(POLL, STARTS_WITHIN, "the API server starts", async || {
            self.programs.iter_mut().for_each(Daemon::assert_running);
            api.get("/api/v1/namespaces/default").await
        })
        .await;
        for name in ["ratelimitclusters", "quotapolicies", "quotaoverrides"] {
            api.create(DEFINITIONS, repository_text(&format!("manifests/crds/{name}.yaml"))).await?;
        }
        for collection in [CLUSTERS, POLICIES, OVERRIDES].map(|resource| resource.of("default")) {
            poll_every(POLL, STARTS_WITHIN, "the API server serves the resources", async || api.get(&collection).await)
                .await;
        }
        Ok(())
    }

    /// A new client, whose requests are not counted.
    pub fn api(&self) -> Api {
        Api::new(self.address, &self.authority, &self.token)
    }

    pub fn etcd(&self) -> Client {
        Client::new(SocketAddr::new(self.address.ip(), 2379)).with_timeout(TIMEOUT)
    }

    /// Starts `$OPERATOR_BIN`, or else the workspace's debug build, with its default settings.
    pub fn start_operator(&self) -> Result<Daemon, String> {
        let built = || target_folder().join("debug/quorate-operator");
        let mut operator = Command::new(std::env::var_os("OPERATOR_BIN").map_or_else(built, PathBuf::from));
        operator.env_clear().env("KUBECONFIG", self.dir.join("kubeconfig"));
        operator.args(["--bind-host", &self.address.ip().to_string()]);
        Daemon::start(&mut operator, &self.dir.join("operator.log"))
    }

    /// Waits for `span`, and returns what the operator requested meanwhile.
    pub async fn requests_during(&self, span: Duration) -> Result<Requests, String> {
        Requests::during(&self.dir.join("audit.log"), span).await
    }
}

/// Other users of this host can reach the API server too.
fn random_token() -> Result<String, String> {
    let uuid = fs::read_to_string("/proc/sys/kernel/random/uuid").map_err(|error| error.to_string())?;
    Ok(uuid.trim().to_owned())
}

fn start_etcd(dir: &Path, api: SocketAddr) -> Result<Daemon, String> {
    let [clients, peers] = [2379, 2380].map(|port| format!("http://{}:{port}", api.ip()));
    let mut etcd = Command::new("etcd");
    etcd.current_dir(dir).args(["--data-dir", "etcd", "--initial-cluster", &format!("default={peers}")]);
    etcd.args(["--listen-client-urls", &clients, "--advertise-client-urls", &clients]);
    etcd.args(["--listen-peer-urls", &peers, "--initial-advertise-peer-urls", &peers]);
    Daemon::start(&mut etcd, &dir.join("etcd.log"))
}

fn start_api_server(dir: &Path, address: SocketAddr) -> Result<Daemon, String> {
    let ip = address.ip();
    let mut server = Command::new(target_folder().join("tools/bin/kube-apiserver"));
    server.current_dir(dir).args([
        &format!("--etcd-servers=http://{ip}:2379"),
        &format!("--bind-address={ip}"),
        &format!("--advertise-address={ip}"),
        &format!("--secure-port={}", address.port()),
        // The Service `kubernetes` cannot have an endpoint on loopback.
        "--endpoint-reconciler-type=none",
        "--service-cluster-ip-range=10.96.0.0/16",
        "--tls-cert-file=node/tls.crt",
        "--tls-private-key-file=node/tls.key",
        "--token-auth-file=tokens.csv",
        "--anonymous-auth=false",
        // No controller creates the service accounts that this plugin requires of pods.
        "--disable-admission-plugins=ServiceAccount",
        "--service-account-issuer=https://kubernetes.default.svc",
        "--service-account-key-file=admin/tls.crt",
        "--service-account-signing-key-file=admin/tls.key",
        "--audit-policy-file=audit.yaml",
        "--audit-log-path=audit.log",
        // In megabytes. A log that rotates would hide requests.
        "--audit-log-maxsize=100000",
    ]);
    Daemon::start(&mut server, &dir.join("kube-apiserver.log"))
}
