//! Runs the part of docs/guides/token-budgets.md that is for a laptop.

use std::process::Command;

use quorate_harness::cluster::{ClusterBuilder, binary};
use quorate_harness::files::{repository_path, repository_text};
use quorate_harness::overrides::date;
use quorate_harness::readme::{ReadmeCommand, commands_with_output};

use super::scene::Scene;

const GUIDE: &str = "docs/guides/token-budgets.md";

#[tokio::test(flavor = "multi_thread")]
async fn commands_of_the_guide_print_what_it_shows() {
    let cluster = ClusterBuilder::new(1).start().await;
    date(cluster.node(0)).await;
    let scene = Scene::with_api_keys(cluster, &[]).await;
    let (dir, node) = (scene.cluster.dir(), scene.node());
    for file in repository_text(GUIDE).split("Save this as `").skip(1) {
        let (name, rest) = file.split_once('`').unwrap();
        std::fs::write(dir.join(name), rest.split("```").nth(1).unwrap().split_once('\n').unwrap().1).unwrap();
    }
    std::os::unix::fs::symlink(binary(), dir.join("ratelimiter")).unwrap();
    std::fs::write(dir.join(".curlrc"), format!("connect-to = \"::{}\"\nnoproxy = *\n", scene.envoy.address)).unwrap();
    for heading in ["## On a laptop", "## Admit only your own keys"] {
        for ReadmeCommand { command, output } in commands_with_output(&repository_path(GUIDE), heading) {
            scene.expect_metric("quorate_ext_proc_streams", 0).await;
            let mut shell = Command::new("bash");
            shell.args(["-ec", &format!("exec 2>&1; {command}")]).current_dir(dir);
            shell.env("CURL_HOME", dir).env("QUORATE_SERVER", node.admin().to_string());
            let printed = String::from_utf8(tokio::task::block_in_place(|| shell.output()).unwrap().stdout).unwrap();
            assert_eq!(without_dates(&printed), without_dates(&output.join("\n")), "{command}\n{printed}");
        }
    }
}

fn without_dates(text: &str) -> Vec<&str> {
    text.split_whitespace().filter(|word| !word.ends_with("T00:00:00Z")).collect()
}
