//! Nodes that go in order, under load: nobody who asks is answered with an error.

use onefold_hypervisor::simulated;
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use crate::local_cluster::{LocalCluster, TIMEOUT};

/// Copies after which the others must have restarted long ago.
const COPIES_MAX: usize = 500;

/// The group of the default keyspace.
const KV: u64 = 2;

/// One request over a connection of its own; the answer's first line and body.
pub fn ask(address: &str, request: &str, body: &str) -> std::io::Result<(String, String)> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let length = body.len();
    write!(
        stream,
        "{request} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
    )?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    let (head, body) = answer.split_once("\r\n\r\n").ok_or(ErrorKind::UnexpectedEof)?;
    Ok((head.lines().next().unwrap_or_default().to_owned(), body.to_owned()))
}

/// Puts one key after the other through one node, over plain HTTP, for as long as the node is there.
struct Putter {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<(u64, Vec<String>)>,
}

impl Putter {
    fn start(address: &str) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let (stopped, address) = (Arc::clone(&stop), address.to_owned());
        let thread = std::thread::spawn(move || {
            let (mut done, mut refused) = (0, Vec::new());
            while !stopped.load(Ordering::Relaxed) {
                // "key" and "value".
                let put = ask(&address, "POST /v3/kv/put", r#"{"key":"a2V5","value":"dmFsdWU="}"#);
                match put {
                    Ok((head, _)) if head.ends_with("200 OK") => done += 1,
                    Ok((head, body)) => refused.push(format!("{head} {body}")),
                    // The node is not there, and did not say that it is.
                    Err(_) => std::thread::sleep(Duration::from_millis(10)),
                }
            }
            (done, refused)
        });
        Self { stop, thread }
    }
}

/// Does something while every node is asked by several clients.
pub fn under_load(cluster: &mut LocalCluster, what: &str, act: impl FnOnce(&mut LocalCluster)) {
    let addresses = cluster.nodes.iter().flat_map(|node| [&node.etcd; 4]);
    let putters: Vec<_> = addresses.map(|address| Putter::start(address)).collect();
    act(cluster);
    putters.iter().for_each(|putter| putter.stop.store(true, Ordering::Relaxed));
    for putter in putters {
        let (done, refused) = putter.thread.join().expect("it ends");
        assert!(refused.is_empty(), "{what}: {done} were done, and {refused:?}");
    }
}

#[test]
#[ignore = "takes a minute on the real clock"]
fn nobody_notices_nodes_that_are_removed_or_restarted_in_order() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    cluster.act_on_nodes(&["add"]);
    cluster.must(&["fs", "mkdir", "/books"]);
    let book = folder.path().join("book");
    std::fs::write(&book, "a line of a book that is copied\n".repeat(1 << 20)).expect("writable");

    let leader = cluster.leader(KV);
    under_load(&mut cluster, "removal", |cluster| cluster.act("remove", leader));
    under_load(&mut cluster, "restarts", |cluster| {
        let stop = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let endpoints = cluster.endpoints();
            let (stop, book) = (&stop, book.to_str().expect("a plain path"));
            let copies = scope.spawn(move || {
                let mut copies = 0;
                while !stop.load(Ordering::Relaxed) && copies < COPIES_MAX {
                    let put = crate::local_cluster::onefold()
                        .args(["--endpoint", &endpoints, "fs", "put", book, "/books/book"])
                        .output()
                        .expect("the program starts");
                    let error = String::from_utf8_lossy(&put.stderr).into_owned();
                    assert!(put.status.success(), "after {copies} copies: {error}");
                    copies += 1;
                }
            });
            for id in cluster.nodes.iter().map(|node| node.id).collect::<Vec<_>>() {
                cluster.act("stop", id);
                cluster.act("start", id);
            }
            stop.store(true, Ordering::Relaxed);
            copies.join().expect("every copy succeeds");
        });
    });
    cluster.stop();
}

#[simulated]
#[test]
fn a_node_that_waits_for_others_lives_and_refuses_clients_at_once() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let base = crate::local_cluster::free_base_port();
    let address = |plus: u16| format!("127.0.0.1:{}", base + plus);
    let mut node = crate::local_cluster::onefold()
        .args(["start", "--listen", &address(0), "--etcd-listen", &address(1)])
        .args(["--s3-listen", &address(2), "--http-listen", &address(3), "--data-dir"])
        .arg(folder.path().join("data"))
        .args(["--join", &format!("{},{}", address(0), address(10))])
        .spawn()
        .expect("the program starts");
    let until = |address: String, request: &str| loop {
        match ask(&address, request, "") {
            Ok(answer) => return answer,
            Err(_) => std::thread::sleep(Duration::from_millis(20)),
        }
    };
    assert!(until(address(3), "GET /livez").0.ends_with("200 OK"));
    let (head, reason) = until(address(3), "GET /readyz");
    assert!(head.contains(" 503 ") && reason.contains("not a member of a cluster yet"), "{reason}");
    for (port, request) in [(3, "GET /metrics"), (1, "POST /v3/kv/put"), (2, "GET /bucket/key")] {
        let (head, _) = until(address(port), request);
        assert!(head.contains(" 503 "), "{request}: {head}");
    }
    assert!(
        until(address(1), "GET /livez").0.ends_with("200 OK"),
        "at the port of etcd clients, too"
    );
    let process = rustix::process::Pid::from_child(&node);
    rustix::process::kill_process(process, rustix::process::Signal::TERM).expect("it runs");
    assert!(node.wait().expect("it ends").success());
}
