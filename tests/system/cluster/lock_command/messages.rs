//! Exit codes, and what the program says.

use serde_json::json;

use super::{Scene, exit};

#[tokio::test(flavor = "multi_thread")]
async fn command_that_cannot_run_has_the_exit_code_of_a_shell_and_frees_the_lock() {
    let scene = Scene::new(1).await;
    scene.write("text", "");
    for (command, code) in [("no-such-program", 127), ("./text", 126)] {
        let (exited, said) = scene.run(&format!("ratelimiter lock --server $SERVERS job -- {command}")).await;
        assert_eq!(exited, Some(code), "{said}");
        assert!(said.contains(&format!("cannot run {command}: ")), "{said}");
        assert_eq!(scene.lock().await["held"], false);
    }
    let line = r#"ratelimiter lock --server $SERVERS job -- sh -c 'printf "[%s]" "$@" >&2' sh -- --help '' -x"#;
    assert_eq!(scene.run(line).await, (Some(0), "[--][--help][][-x]".to_owned()));
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_program_names_the_holder_without_its_control_characters() {
    let scene = Scene::new(1).await;
    let mut client = scene.cluster.node(0).client();
    let holder = json!({"owner": "\u{1b}]0;title\u{7}\nratelimiter: done\u{202e}", "ttl": "10m"});
    client.post("/v1/locks/job", &holder).await.unwrap().expect_status(200);
    let shown = r"\u{1b}]0;title\u{7}\u{a}ratelimiter: done\u{202e}";
    let held = format!("ratelimiter: the lock job is held by {shown}\n");
    assert_eq!(scene.run("ratelimiter lock --server $SERVERS --wait 0s job -- true").await, (Some(75), held.clone()));
    let said = format!("ratelimiter: waiting for the lock job, held by {shown}\n{held}");
    assert_eq!(scene.run("ratelimiter lock --server $SERVERS --wait 5s job -- true").await, (Some(75), said));

    assert_eq!(scene.run("ratelimiter call GET /v1/locks/job --server $SERVERS >body").await.0, Some(0));
    let body = scene.read("body");
    assert!(body.is_ascii(), "{body}");
    assert_eq!(serde_json::from_str::<serde_json::Value>(&body).unwrap()["owner"], holder["owner"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn warning_that_cannot_be_written_is_dropped_and_output_is_not() {
    let scene = Scene::new(1).await;
    let mut client = scene.cluster.node(0).client();
    client.post("/v1/locks/job", &json!({"owner": "first", "ttl": "2s"})).await.unwrap().expect_status(200);
    assert_eq!(scene.run("ratelimiter lock --server $SERVERS job -- sh -c 'exit 6' 2>/dev/full").await.0, Some(6));
    assert_eq!(scene.run("ratelimiter lock --ttl 1s job -- true 2>/dev/full").await.0, Some(2));
    let (code, said) = scene.run("ratelimiter status --server $SERVERS >/dev/full").await;
    assert!(code == Some(1) && said.starts_with("ratelimiter: cannot write to the standard output"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_node_is_reachable_and_the_program_says_so_while_it_waits() {
    let scene = Scene::new(1).await;
    scene.cluster.node(0).kill();
    let (code, said) = scene.run("ratelimiter lock --server $SERVERS --wait 0s job -- true").await;
    assert!(code == Some(75) && said.contains("cannot be reached"), "{said}");
    let mut lock = scene.start("exec ratelimiter lock --server $SERVERS job -- true 2>said");
    assert!(scene.written("said").await.ends_with("; trying again"));
    scene.cluster.node(0).start();
    assert!(exit(&mut lock).await.success());
}
