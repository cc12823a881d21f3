//! The programs in `examples/services` answer as in plain Wasmtime, while they move after every input.

use std::fs;
use std::io::{self, Read, Write};
use std::mem;
use std::net::Shutdown;
use std::process::Command;

use bytes::Bytes;
use onefold_machine::{Engine, Limits, Module};
use onefold_pair::process::{Input, Launch};

use crate::driver::{Driver, seconds};
use crate::plain::{Wasmtime, in_repository, run};

/// Longer than any example sleeps.
const ANSWER_MS: u64 = 2000;

/// One program in both places.
struct Example {
    module: Module,
    ours: Driver,
    plain: Wasmtime,
}

impl Example {
    fn build(language: &str) {
        run(Command::new("bash").arg(in_repository("examples/services/build.sh")).arg(language));
    }

    fn start(name: &str) -> Option<Self> {
        let path = in_repository(&format!("target/services/{name}.wasm"));
        let plain = Wasmtime::start(&path)?;
        let engine = Engine::new(Limits { memory_bytes: 512 << 20, ..Limits::default() });
        let module = engine.compile(&fs::read(path).unwrap()).unwrap();
        Some(Self { ours: Driver::start(&module), module, plain })
    }

    /// Sends a request to a handler, and returns the body of its answer.
    fn ask(&mut self, line: &str, body: &str) -> String {
        let mut connection = self.plain.connect();
        let headers = format!("host: service.test\r\ncontent-length: {}", body.len());
        write!(connection, "{line} HTTP/1.1\r\n{headers}\r\n\r\n{body}").unwrap();
        let expected = io::read_to_string(connection).unwrap();
        let (expected_head, expected_body) = expected.split_once("\r\n\r\n").unwrap();

        let request = self.ours.request(line, body, true);
        self.ours.pass(ANSWER_MS);
        assert_eq!(self.ours.end(request), Some(Ok(())), "{line}");
        let head = self.ours.clients[&request].head.trim_end();
        assert_eq!(
            head.split_whitespace().nth(1),
            expected_head.split_whitespace().nth(1),
            "{line}"
        );
        assert!(head.lines().skip(1).eq(expected_head.lines().skip(1)), "{head}\n{expected_head}");
        let answer = self.ours.read(request);
        assert_eq!(answer, expected_body, "{line}");
        answer
    }

    /// On one connection, sends each message and expects an answer with the given end.
    fn converse<T: AsRef<[u8]> + ?Sized>(&mut self, exchanges: &[(&T, &T)]) {
        let mut connection = self.plain.connect();
        let client = self.ours.connect();
        for (message, end) in exchanges {
            let message = message.as_ref();
            let (first, second) = message.split_at(message.len() / 2);
            for half in [first, second] {
                self.ours.give(&Input::Data(client, Bytes::copy_from_slice(half)));
            }
            self.ours.pass(ANSWER_MS);
            let answer = mem::take(&mut self.ours.clients.get_mut(&client).unwrap().bytes);
            assert!(answer.ends_with(end.as_ref()), "{}", answer.escape_ascii());

            connection.write_all(message).unwrap();
            let mut expected = vec![0; answer.len()];
            connection.read_exact(&mut expected).unwrap();
            assert_eq!(undated_lines(&answer), undated_lines(&expected));
        }
        self.ours.give(&Input::End(client));
        self.ours.pass(ANSWER_MS);
        assert_eq!(self.ours.end(client), Some(Ok(())));
        connection.shutdown(Shutdown::Write).unwrap();
        assert_eq!(self.ours.read(client), io::read_to_string(connection).unwrap());
    }

    fn count_visits(&mut self) {
        for (path, count) in [("/a", "1\n"), ("/b", "1\n"), ("/a", "2\n"), ("/a", "3\n")] {
            assert_eq!(self.ask(&format!("GET {path}"), ""), count);
        }
    }
}

fn undated_lines(answer: &[u8]) -> Vec<String> {
    let lines = answer.split(|byte| *byte == b'\n').filter(|line| !line.starts_with(b"Date: "));
    lines.map(|line| line.escape_ascii().to_string()).collect()
}

#[test]
#[ignore = "builds the examples"]
fn rust() {
    Example::build("rust");
    let Some(mut handler) = Example::start("rust-handler") else { return };
    let long = "echo ".repeat(20_000);
    assert_eq!(handler.ask("GET /count", ""), "1\n");
    assert_eq!(handler.ask("POST /echo", &long), long);
    assert_eq!(handler.ask("POST /notes", "one\n"), "one\n");
    assert_eq!(handler.ask("GET /ticks", "").lines().count(), 5);
    assert_eq!(handler.ask("POST /notes", "two\n"), "one\ntwo\n");
    assert_eq!(handler.ask("GET /other", ""), "not found\n");
    // Plain Wasmtime would lose the instance. Here the request is undone.
    assert!(handler.ours.get("/panic").is_err());
    assert_eq!(handler.ask("GET /count", ""), "2\n");

    let Some(mut server) = Example::start("rust-server") else { return };
    server.converse(&[("tea\n", "1\n"), ("milk\ntea\n", "1\n2\n")]);
    server.converse(&[("tea\n", "3\n")]);
}

#[test]
#[ignore = "compiles an interpreter"]
fn python() {
    Example::build("python");
    let Some(mut example) = Example::start("python") else { return };
    example.count_visits();
}

#[test]
#[ignore = "compiles an interpreter"]
fn javascript() {
    Example::build("javascript");
    let Some(mut example) = Example::start("javascript") else { return };
    example.count_visits();
    assert_eq!(example.ask("POST /echo", "grüße"), "grüße");
    assert_eq!(example.ask("POST /other", ""), "404 Not Found");
}

#[test]
#[ignore = "compiles Go's library"]
fn go() {
    Example::build("go");
    let Some(mut example) = Example::start("go") else { return };
    let note = "POST /notes HTTP/1.1\r\nhost: a\r\ncontent-length: 4\r\n\r\nnote";
    example.converse(&[
        ("GET /count HTTP/1.1\r\nhost: a\r\n\r\n", "\r\n1\n"),
        ("GET /slow HTTP/1.1\r\nhost: a\r\n\r\n", "\r\n2\n"),
        (note, "\r\nnote"),
        (note, "\r\nnotenote"),
    ]);
    let upgrade = b"GET /socket HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: websocket\r\n\
                    sec-websocket-version: 13\r\nsec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n";
    // Text frames, of which the client's have a mask of zeros.
    example.converse::<[u8]>(&[
        (upgrade, b"\r\n\r\n"),
        (b"\x81\x82\0\0\0\0hi", b"\x81\x043 hi"),
        (b"\x81\x82\0\0\0\0ho", b"\x81\x044 ho"),
    ]);
}

#[test]
#[ignore = "builds SQLite, and indexes 100 MB"]
fn c_with_sqlite() {
    Example::build("c");
    let Some(mut example) = Example::start("c") else { return };
    // Nodes limit a request by time. These SQL statements need more than the fuel of one event.
    example.ours.budget = seconds(600);
    let fill = "CREATE TABLE t AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 200000) \
                SELECT i, printf('%06d%.494c', i * 7919 % 200000, 'x') AS key FROM n\n";
    let lookup = "SELECT i FROM t INDEXED BY keys WHERE key > '007919' ORDER BY key LIMIT 1\n";
    example.converse(&[
        (fill, "ok\n"),
        ("SELECT sum(length(key)) FROM t\n", "100000000\nok\n"),
        ("CREATE INDEX keys ON t(key)\n", "ok\n"),
        (lookup, "1\nok\n"),
        ("SELECT * FROM absent\n", "error: no such table: absent\n"),
    ]);

    // A successor finds the journal of a transaction that was too large for the cache, and rolls it back.
    let client = example.ours.connect();
    assert_eq!(example.ours.say(client, "BEGIN; DELETE FROM t WHERE i < 5000\n"), "ok\n");
    let files = example.ours.process().files();
    example.ours = Driver::launch(&example.module, &Launch::default(), Some(&files));
    example.ours.budget = seconds(600);
    example.converse(&[(lookup, "1\nok\n"), ("PRAGMA integrity_check\n", "ok\nok\n")]);
}
