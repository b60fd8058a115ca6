//! The rate limiters of web frameworks: each enforces its limit, or fails in a way that somebody notices.
//!
//! Each program sends six requests against a limit of three. For each it prints `admitted`, `denied`, or the code of the error
//! that was thrown.

use std::time::Duration;

use quorate_harness::cluster::{ClusterBuilder, Node};
use quorate_harness::files::repository_path;
use quorate_harness::redis::Connection;
use tokio::process::Command;

use super::libraries::output;
use super::{start_cluster, tool};

const LIMITED: &str = "admitted\nadmitted\nadmitted\ndenied\ndenied\ndenied\n";

async fn run(program: &str, script: &str, arguments: &[&str]) -> String {
    let mut command = Command::new(program);
    command.arg(repository_path("tests/system/redis/clients").join(script)).args(arguments);
    output(command.env("PYTHONPATH", tool("django")), "").await.unwrap()
}

async fn php(node: &Node, case: &str) -> String {
    let (host, port) = (node.ip().to_string(), node.redis_address().port().to_string());
    run("php", "frameworks.php", &[case, &host, &port, "1"]).await
}

fn url(node: &Node, database: u8) -> String {
    format!("redis://{}/{database}", node.redis_address())
}

async fn refusals(node: &Node, feature: &str) -> u64 {
    node.client().metric(&format!("quorate_resp_unsupported_total{{feature=\"{feature}\"}}")).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn phpredis_counts_until_a_date_and_throws_on_scripts_and_text() {
    let cluster = start_cluster(ClusterBuilder::new(1)).await;
    let node = cluster.node(0);
    assert_eq!(php(node, "incr").await, LIMITED);
    let replies = Connection::open(node.redis_address()).await.pipeline(&["TTL login", "SELECT 1", "TTL login"]).await;
    assert_eq!(replies[..2], [":-2", "+OK"]);
    let ttl = Duration::from_secs(replies[2][1..].parse().unwrap());
    assert!(ttl.abs_diff(Duration::from_hours(1)) < Duration::from_mins(2), "{replies:?}");
    for case in ["eval", "text", "laravel"] {
        assert_eq!(php(node, case).await, "UNSUPPORTED\n".repeat(6), "{case}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn symfony_admits_everything_and_the_node_reports_it() {
    let cluster = start_cluster(ClusterBuilder::new(1)).await;
    let node = cluster.node(0);
    assert_eq!(php(node, "symfony").await, "admitted\n".repeat(6));
    assert_eq!(refusals(node, "value").await, 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn rails_has_a_limit_in_each_database_and_the_node_reports_a_wrong_one() {
    let cluster = start_cluster(ClusterBuilder::new(1)).await;
    let node = cluster.node(0);
    for database in [0, 1, 15] {
        assert_eq!(run("ruby", "rails.rb", &[&url(node, database)]).await, LIMITED, "database {database}");
    }
    assert_eq!(refusals(node, "database").await, 0);
    assert_eq!(run("ruby", "rails.rb", &[&url(node, 16)]).await, "admitted\n".repeat(6));
    assert_eq!(refusals(node, "database").await, 6);
}

/// django-redis falls back to `GET` and `SET`, which looks right as long as requests come one at a time.
#[tokio::test(flavor = "multi_thread")]
async fn django_counts_and_the_node_reports_the_scripts_of_django_redis() {
    let cluster = start_cluster(ClusterBuilder::new(1)).await;
    let node = cluster.node(0);
    let django = async |backend, database| run("python3", "django_limit.py", &[backend, &url(node, database)]).await;
    assert_eq!(django("django.core.cache.backends.redis.RedisCache", 1).await, LIMITED);
    assert_eq!((refusals(node, "script").await, refusals(node, "command").await), (0, 0));
    assert_eq!(django("django_redis.cache.RedisCache", 2).await, LIMITED);
    assert_eq!(refusals(node, "script").await, 5);
}
