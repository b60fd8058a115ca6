//! On a terminal, the command is a part of the shell's job.

use std::process::Stdio;

use quorate_harness::cluster::{PORTABLE, TIMEOUT, eventually};
use rustix::process::Pid;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Child;

use super::{Scene, ended, state};

/// An interactive shell in a terminal, which `script` provides.
struct Terminal(Child);

impl Terminal {
    fn open(scene: &Scene) -> Self {
        let mut script = scene.command(&["script", "--quiet", "--command", "exec bash --norc -i", "/dev/null"]);
        script.env("SHELL", "/bin/sh").env("HISTFILE", "/dev/null");
        Self(script.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap())
    }

    async fn press(&mut self, keys: &str) {
        self.0.stdin.as_mut().unwrap().write_all(keys.as_bytes()).await.unwrap();
    }
}

async fn stopped(process: Pid) {
    eventually(TIMEOUT, "the process is stopped", async || match state(process) {
        Some((state, _)) if state == "T" => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn command_and_the_next_program_of_its_pipeline_both_read_the_terminal() {
    let scene = Scene::new(1).await;
    scene.script("ask", r#"echo >asking; read -r answer; echo "$answer"; await go"#);
    scene.script("pager", r#"read -r line; echo >paging; read -r key </dev/tty; echo "$line $key" >shown"#);
    let mut terminal = Terminal::open(&scene);
    terminal.press("ratelimiter lock --server $SERVERS job -- sh ask | sh pager\n").await;
    scene.written("asking").await;
    terminal.press("yes\n").await;
    scene.written("paging").await;
    terminal.press("q\n").await;
    assert_eq!(scene.written("shown").await, "yes q");
}

#[tokio::test(flavor = "multi_thread")]
async fn ctrl_c_ends_the_command_and_the_script_around_it() {
    let scene = Scene::new(1).await;
    scene.script("ask", "echo $$ >command; read -r answer");
    scene.script("all", "echo $$ >script; ratelimiter lock --server $SERVERS job -- sh ask; echo >continued");
    let mut terminal = Terminal::open(&scene);
    terminal.press("bash all | cat\n").await;
    let command = scene.process("command").await;
    terminal.press("\x03").await;
    ended(scene.process("script").await).await;
    assert_eq!((state(command), scene.read("continued")), (None, String::new()));
    assert_eq!(scene.lock().await["held"], false);
}

#[tokio::test(flavor = "multi_thread")]
async fn ctrl_c_reaches_the_command_once_and_a_closed_terminal_ends_it() {
    ctrl_c_and_close("").await;
    ctrl_c_and_close(&format!("{PORTABLE}=1")).await;
}

async fn ctrl_c_and_close(variables: &str) {
    let scene = Scene::new(1).await;
    scene.script("job", "trap 'echo INT >>got' INT; trap 'cp got all' USR1; echo $$ >command; await never");
    scene.script("all-of-it", "echo $$ >program; exec ratelimiter lock --server $SERVERS job -- sh job");
    let mut terminal = Terminal::open(&scene);
    terminal.press(&format!("exec env {variables} sh all-of-it\n")).await;
    let (command, program) = (scene.process("command").await, scene.process("program").await);
    terminal.press("\x03").await;
    scene.written("got").await;
    // It takes the same way as a second SIGINT would, and comes after it.
    rustix::process::kill_process(program, rustix::process::Signal::USR1).unwrap();
    assert_eq!(scene.written("all").await, "INT");
    terminal.0.kill().await.unwrap();
    ended(program).await;
    assert_eq!((state(command), &scene.lock().await["held"]), (None, &false.into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn ctrl_z_suspends_the_command_with_its_lock_and_fg_continues_it() {
    let scene = Scene::new(1).await;
    scene.script("ask", r#"echo $$ >command; read -r answer; echo "$answer" >answer"#);
    let mut terminal = Terminal::open(&scene);
    terminal.press("ratelimiter lock --server $SERVERS --ttl 6s job -- sh ask\n").await;
    let command = scene.process("command").await;
    terminal.press("\x1a").await;
    stopped(command).await;
    assert_eq!(scene.run("ratelimiter lock --server $SERVERS --wait 7s job -- true").await.0, Some(75));
    terminal.press("echo >prompt; fg\n").await;
    scene.written("prompt").await;
    terminal.press("yes\n").await;
    assert_eq!(scene.written("answer").await, "yes");
}
