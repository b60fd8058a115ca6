//! Runs Envoy, nginx and Traefik in front of a cluster. They use the recipes in `docs/guides/recipes` and
//! `compose/nginx.conf`, with the addresses replaced by the test's own.
//!
//! The environment variables `ENVOY_BIN`, `NGINX_BIN`, `TRAEFIK_BIN`, `K6_BIN` and `CHROMIUM_BIN` name the binaries.
//! `tests/doors.sh` downloads them.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use axum::Router;
use axum::http::HeaderMap;
use axum::response::AppendHeaders;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use hyper_util::service::TowerToHyperService;
use tokio::net::TcpListener;
use tokio::task::{JoinHandle, JoinSet};

use crate::client::Client;
use crate::cluster::{Cluster, TIMEOUT, eventually};
use crate::files::repository_text;
use crate::server::Server;

/// The text of a recipe, as users copy it.
pub fn recipe(name: &str) -> String {
    repository_text(&format!("docs/guides/recipes/{name}"))
}

/// The headers of a request that the service behind the proxy returns.
const RETURNED: [&str; 2] = ["x-quorate-token", "x-tokens"];

/// The service behind the proxy. It responds with 200, the word `hello` and the path of the request, and returns some
/// headers if it received them: `X-Quorate-Token`, and `X-Tokens` as the cost of the request.
pub struct Backend {
    pub address: SocketAddr,
    task: JoinHandle<()>,
}

impl Backend {
    /// Starts the service on a spare address of the cluster.
    pub async fn start(cluster: &Cluster) -> Self {
        let hello = async |mut received: HeaderMap, uri: axum::http::Uri| {
            let returned = RETURNED.into_iter().filter_map(|name| Some((name, received.remove(name)?)));
            (AppendHeaders(returned.collect::<Vec<_>>()), format!("hello {}", uri.path()))
        };
        Self::serving(cluster, Router::new().fallback(hello)).await
    }

    /// Starts a service with a test's own routes instead.
    pub async fn serving(cluster: &Cluster, routes: Router) -> Self {
        let address = (cluster.spare_address(100), 8000).into();
        let listener = TcpListener::bind(address).await.expect("the spare address is free");
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                let (stream, _) = listener.accept().await.expect("the backend accepts");
                let service = TowerToHyperService::new(routes.clone());
                connections.spawn(async move {
                    let mut builder = auto::Builder::new(TokioExecutor::new());
                    // By default it closes a connection on which 20 clients have left before it has read their requests.
                    builder.http2().max_pending_accept_reset_streams(usize::MAX);
                    drop(builder.serve_connection_with_upgrades(TokioIo::new(stream), service).await);
                });
                while connections.try_join_next().is_some() {}
            }
        });
        Self { address, task }
    }
}

impl Drop for Backend {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The text of a recipe while a test changes it.
struct Recipe {
    text: String,
}

impl Recipe {
    fn of(name: &str) -> Self {
        Self { text: recipe(name) }
    }

    /// The nginx configuration of `compose.yaml`.
    fn of_compose() -> Self {
        Self { text: repository_text("compose/nginx.conf") }
    }

    /// Replaces a text that must occur exactly once.
    fn change(mut self, pattern: &str, with: &str) -> Self {
        assert_eq!(self.text.matches(pattern).count(), 1, "{pattern:?} must occur once in\n{}", self.text);
        self.text = self.text.replace(pattern, with);
        self
    }

    /// Replaces the recipe's three nodes with `nodes`. If there are fewer than three, some are repeated.
    fn nodes(self, nodes: &[SocketAddr], pattern: impl Fn(&SocketAddr) -> String, ports: [u16; 3]) -> Self {
        ports.iter().zip(nodes.iter().cycle()).fold(self, |recipe, (port, node)| {
            let theirs = SocketAddr::from(([127, 0, 0, 1], *port));
            recipe.change(&pattern(&theirs), &pattern(node))
        })
    }

    /// Applies more replacements and writes the recipe to a file.
    fn write(self, changes: &[(&str, &str)], file: &Path) {
        let recipe = changes.iter().fold(self, |recipe, (pattern, with)| recipe.change(pattern, with));
        std::fs::write(file, recipe.text).expect("the recipe is written");
    }
}

/// A running Envoy, nginx or Traefik. It exits when this is dropped.
pub struct Gateway {
    /// The address for client requests.
    pub address: SocketAddr,
    server: Server,
}

impl Gateway {
    /// Starts Envoy with a recipe and `changes` to it, in front of `nodes`. Several instances in one cluster need
    /// different numbers, from 0 on.
    pub async fn envoy(
        cluster: &Cluster,
        number: u8,
        name: &str,
        backend: &Backend,
        nodes: &[SocketAddr],
        changes: &[(&str, &str)],
    ) -> Self {
        let address = SocketAddr::from((cluster.spare_address(110 + number), 10000));
        let pattern = |at: &SocketAddr| format!("{{address: {}, port_value: {}}}", at.ip(), at.port());
        let ports = if recipe(name).contains("20201") { [20201, 20202, 20203] } else { [20001, 20002, 20003] };
        let recipe = Recipe::of(name)
            .change("{address: 0.0.0.0, port_value: 10000}", &pattern(&address))
            .change("{address: 127.0.0.1, port_value: 8000}", &pattern(&backend.address))
            .nodes(nodes, pattern, ports);
        let file = cluster.dir().join(format!("envoy-{number}.yaml"));
        recipe.write(changes, &file);
        let mut command = Command::new(program_path("ENVOY_BIN"));
        command.arg("-c").arg(file).args(["--disable-hot-restart", "--concurrency", "2", "--log-level", "warning"]);
        // By default an access log is written every 10 s.
        command.args(["--file-flush-interval-msec", "200"]);
        Self::start(command, address, cluster.dir().join(format!("envoy-{number}.log"))).await
    }

    /// Starts nginx with a recipe and `changes` to it, in front of `nodes`. Several instances in one cluster need
    /// different numbers, from 0 on.
    pub async fn nginx(
        cluster: &Cluster,
        number: u8,
        name: &str,
        backend: &Backend,
        nodes: &[SocketAddr],
        changes: &[(&str, &str)],
    ) -> Self {
        let address = SocketAddr::from((cluster.spare_address(120 + number), 8080));
        let recipe = Recipe::of(name)
            .change("listen 8080;", &format!("listen {address};"))
            .change("server 127.0.0.1:8000;", &format!("server {};", backend.address))
            .nodes(nodes, |at| format!("server {at} "), [20001, 20002, 20003]);
        Self::start_nginx(cluster, number, address, recipe, changes).await
    }

    /// Starts nginx as `compose.yaml` does, in front of `nodes`. A cluster can have one.
    pub async fn nginx_of_compose(cluster: &Cluster, nodes: &[SocketAddr]) -> Self {
        let number = 9;
        let address = SocketAddr::from((cluster.spare_address(120 + number), 9999));
        let recipe = Recipe::of_compose().change("listen 9999;", &format!("listen {address};"));
        let recipe = (1..).zip(nodes).fold(recipe, |recipe, (limiter, node)| {
            recipe.change(&format!("server limiter-{limiter}:20001 "), &format!("server {node} "))
        });
        Self::start_nginx(cluster, number, address, recipe, &[]).await
    }

    async fn start_nginx(
        cluster: &Cluster,
        number: u8,
        address: SocketAddr,
        recipe: Recipe,
        changes: &[(&str, &str)],
    ) -> Self {
        let dir = cluster.dir().join(format!("nginx-{number}"));
        std::fs::create_dir(&dir).expect("a folder for nginx");
        // The workers run as another user, who cannot access the cluster's folder and does not need to.
        let places = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
        let folders = places.map(|what| format!("{what}_temp_path {}/{what};\n", dir.display())).concat();
        let recipe = recipe.change("http {\n", &format!("http {{\naccess_log off;\n{folders}"));
        let file = dir.join("nginx.conf");
        recipe.write(changes, &file);
        let mut command = Command::new(program_path("NGINX_BIN"));
        let globals = format!("daemon off; pid {}/pid; error_log stderr;", dir.display());
        command.arg("-p").arg(&dir).arg("-c").arg(file).arg("-e").arg("stderr").arg("-g").arg(globals);
        Self::start(command, address, dir.join("log")).await
    }

    /// Starts Traefik with its recipe and `changes` to it, in front of `nodes`. Several instances in one cluster need
    /// different numbers, from 0 on.
    pub async fn traefik(
        cluster: &Cluster,
        number: u8,
        backend: &Backend,
        nodes: &[SocketAddr],
        changes: &[(&str, &str)],
    ) -> Self {
        Self::traefik_from(cluster, number, "traefik.yaml", backend, nodes, changes).await
    }

    /// The same with another recipe.
    pub async fn traefik_from(
        cluster: &Cluster,
        number: u8,
        name: &str,
        backend: &Backend,
        nodes: &[SocketAddr],
        changes: &[(&str, &str)],
    ) -> Self {
        Self::traefik_with_flags(cluster, number, name, backend, nodes, changes, &[]).await
    }

    /// The same with more of the static configuration.
    pub async fn traefik_with_flags(
        cluster: &Cluster,
        number: u8,
        name: &str,
        backend: &Backend,
        nodes: &[SocketAddr],
        changes: &[(&str, &str)],
        flags: &[&str],
    ) -> Self {
        let address = SocketAddr::from((cluster.spare_address(130 + number), 8080));
        let inner = SocketAddr::from((address.ip(), 8081)).to_string();
        // The recipe's comment has the command line.
        let text = recipe(name);
        let entry_points = (text.split_whitespace().filter(|word| word.starts_with("--entryPoints.")))
            .map(|flag| flag.replace("=:8080", &format!("={address}")).replace("127.0.0.1:8081", &inner));
        let recipe = Recipe::of(name)
            .change("127.0.0.1:8000", &backend.address.to_string())
            .change("http://127.0.0.1:8081", &format!("http://{inner}"))
            .nodes(nodes, |at| format!("url: http://{at}\n"), [20001, 20002, 20003]);
        let file = cluster.dir().join(format!("traefik-{number}.yaml"));
        recipe.write(changes, &file);
        let mut command = Command::new(program_path("TRAEFIK_BIN"));
        command.args(entry_points).args(flags);
        command.arg(format!("--providers.file.filename={}", file.display()));
        command.args(["--global.checkNewVersion=false", "--global.sendAnonymousUsage=false"]);
        let traefik = Self::start(command, address, cluster.dir().join(format!("traefik-{number}.log"))).await;
        eventually(TIMEOUT, "Traefik has read its file", async || match Client::new(address).get("/").await {
            Ok(response) if response.status == 404 => Err(traefik.log()),
            response => response.map(drop).map_err(|error| error.to_string()),
        })
        .await;
        traefik
    }

    async fn start(command: Command, address: SocketAddr, log: PathBuf) -> Self {
        Self { address, server: Server::start(command, address, log).await }
    }

    /// A new client that sends this id in `X-Client-Id`.
    pub fn client(&self, id: &str) -> Client {
        Client::new(self.address).header("x-client-id", id.as_bytes())
    }

    pub fn log(&self) -> String {
        self.server.log()
    }
}

/// The program that an environment variable names.
pub fn program_path(variable: &str) -> PathBuf {
    let path = std::env::var_os(variable).map(PathBuf::from);
    path.unwrap_or_else(|| panic!("{variable} is not set: run these tests with `make test-doors`"))
}
