use std::collections::VecDeque;
use std::io::ErrorKind;
use std::process::{Child, Command, Stdio};

use serde_json::Value;

use super::writer::Writer;
use super::*;

/// An output whose first writes accept so many bytes, or fail. Later ones succeed.
#[derive(Default)]
struct Output {
    first_writes: VecDeque<Result<usize, ErrorKind>>,
    written: Vec<u8>,
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let accepted = self.first_writes.pop_front().unwrap_or(Ok(bytes.len()))?;
        self.written.write(&bytes[..accepted])
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Empties the queue into an [`Output`], and returns its lines.
fn written(queue: &Queue, first_writes: &[Result<usize, ErrorKind>]) -> Vec<String> {
    let mut output = Output { first_writes: first_writes.iter().copied().collect(), written: Vec::new() };
    let mut writer = Writer::new(Format::Text, &mut output);
    while !queue.is_empty() {
        writer.write_next(queue);
    }
    String::from_utf8(output.written).unwrap().lines().map(str::to_owned).collect()
}

#[test]
fn flood_leaves_room_for_each_higher_priority_and_none_for_lower_ones() {
    let queue = Queue::new();
    // With its overhead, it takes 64 KiB.
    let line = |letter: &str| letter.repeat((64 << 10) - 65) + "\n";
    for (priority, letter) in [(Priority::Ordinary, "o"), (Priority::Error, "e"), (Priority::Audit, "a")] {
        (0..200).for_each(|_| queue.push(priority, line(letter).as_bytes()));
        queue.push(Priority::Ordinary, b"short\n");
    }
    queue.push(Priority::Fatal, b"fatal\n");
    assert_eq!(queue.dropped(), Dropped { audit: 104, other: 2 * 184 + 3 });

    let mut lines = written(&queue, &[]);
    assert!(lines.remove(1).contains("104 of the audit log and 371 others"));
    let letters: String = lines.iter().map(|line| &line[..1]).collect();
    assert_eq!(letters, ["o".repeat(16), "e".repeat(16), "a".repeat(96), "f".to_owned()].concat());
    queue.push(Priority::Error, b"after the fatal line\n");
    assert!(queue.is_empty());
    queue.push(Priority::Audit, line("a").as_bytes());
    assert!(!queue.is_empty(), "written lines free their room");
}

#[test]
fn lines_that_cannot_be_written_are_announced_and_damage_no_other() {
    let queue = Queue::new();
    queue.push(Priority::Audit, b"torn\n");
    for line in ["lost\n", "whole\n", "last\n"] {
        queue.push(Priority::Ordinary, line.as_bytes());
    }
    let lines = written(&queue, &[Ok(2), Err(ErrorKind::StorageFull), Err(ErrorKind::BrokenPipe)]);
    assert_eq!([&lines[0], &lines[1], &lines[3]], ["to", "whole", "last"]);
    assert!(lines[2].contains("WARN") && lines[2].contains("1 of the audit log and 1 others"), "{lines:?}");
    assert_eq!((lines.len(), queue.dropped()), (4, Dropped { audit: 1, other: 1 }));
}

#[test]
fn output_that_is_not_blocking_loses_nothing() {
    let queue = Queue::new();
    queue.push(Priority::Ordinary, b"whole\n");
    assert_eq!(written(&queue, &[Ok(2), Err(ErrorKind::WouldBlock), Err(ErrorKind::Interrupted)]), ["whole"]);
}

/// Runs the calling test in a new process, because a process has only one log. There it logs so many lines, and then
/// panics on two threads.
fn panicking_process(lines: usize) -> Child {
    const IS_CHILD: &str = "QUORATE_TEST_PANICS";
    if std::env::var_os(IS_CHILD).is_some() {
        let _flush = FlushOnDrop;
        start(EnvFilter::new("info"), Format::Json).unwrap();
        (0..lines).for_each(|_| tracing::info!("{:1000}", "a line"));
        thread::spawn(|| panic!("first\nbug")).join().unwrap_err();
        panic!("second bug");
    }
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", thread::current().name().unwrap(), "--nocapture"]).env(IS_CHILD, "1");
    command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap()
}

#[test]
fn panics_are_the_last_lines_of_a_log_that_works() {
    let log = String::from_utf8(panicking_process(500).wait_with_output().unwrap().stderr).unwrap();
    let lines: Vec<Value> = log.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(lines.len(), 502);
    for (line, text) in lines[500..].iter().zip([r#""first\nbug""#, "second bug"]) {
        let message = line["message"].as_str().unwrap();
        assert!(message.contains("panicked at logging/src/tests.rs") && message.contains(text), "{line}");
        assert_eq!(line["level"], "ERROR");
    }
}

#[test]
fn panics_end_the_process_although_nobody_reads_the_log() {
    let mut child = panicking_process(2000);
    // The pipe stays open, and the process fills it.
    let _unread = child.stderr.take();
    let (sender, exited) = std::sync::mpsc::channel();
    thread::spawn(move || sender.send(child.wait().unwrap()));
    assert_eq!(exited.recv_timeout(Duration::from_mins(1)).unwrap().code(), Some(101));
}
