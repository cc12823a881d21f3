//! The example `redis` beside the real one: the same commands get the same replies, and the tools that
//! come with it are content.

#![allow(clippy::unwrap_used)]

#[path = "../../examples/redis/lib.rs"]
mod example;

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{env, fs, process, thread};

use onefold_service::{Client, Testing};

use self::example::Redis;

/// Random commands that both are given.
const COMMANDS: usize = 20_000;

/// Commands that are sent at once.
const BATCH: usize = 50;

/// Random commands: `V` is a value, `N` a number, `K` any key, and `T`, `L`, `H`, `S` and `Z` are one that
/// most likely has a text, list, hash, set or sorted set.
const TEMPLATES: &[&str] = &[
    "SET T V",
    "SET T N",
    "SET T V NX",
    "SET T V XX",
    "SET T V EX 1000",
    "SET T V KEEPTTL",
    "SET T V PX 0",
    "SET T V FOO",
    "SETNX T V",
    "SETEX T 1000 V",
    "GET T",
    "GETDEL T",
    "MGET T T T",
    "MSET T V T N",
    "MSET T V T",
    "APPEND T V",
    "STRLEN T",
    "INCR T",
    "DECR T",
    "INCRBY T N",
    "DECRBY T N",
    "INCRBY T V",
    "DEL K",
    "DEL K K",
    "EXISTS K K",
    "TYPE K",
    "PERSIST K",
    "TTL K",
    "PTTL K",
    "EXPIRE K 1000",
    "EXPIRE K V",
    "EXPIRE K -1",
    "PEXPIRE K 1000000",
    "DBSIZE",
    "LPUSH L V N",
    "RPUSH L V",
    "RPUSH L",
    "LPOP L",
    "RPOP L",
    "LPOP L 2",
    "RPOP L -1",
    "LLEN L",
    "LRANGE L 0 -1",
    "LRANGE L N N",
    "LRANGE L 1 V",
    "HSET H V N",
    "HSET H V N N V",
    "HSET H V",
    "HGET H V",
    "HGET H N",
    "HGETALL H",
    "HDEL H V N",
    "HLEN H",
    "SADD S V N V",
    "SREM S V N",
    "SISMEMBER S V",
    "SMEMBERS S",
    "SCARD S",
    "ZADD Z N V",
    "ZADD Z N V N N",
    "ZADD Z V V",
    "ZREM Z V N",
    "ZSCORE Z V",
    "ZCARD Z",
    "ZRANGE Z 0 -1",
    "ZRANGE Z N N",
    "ZPOPMIN Z",
    "KEYS *",
    "KEYS ?1",
    "KEYS T*",
    "ECHO V",
    "NONSENSE K",
    "GET",
    "PING",
    "get T",
];

/// A reply, without what may differ.
#[derive(Debug, PartialEq)]
enum Reply {
    /// The first word of an error: the rest is for people.
    Error(String),
    Line(String),
    Bulk(Option<Vec<u8>>),
    Array(Vec<Reply>),
}

fn read_reply(bytes: &mut &[u8]) -> Option<Reply> {
    let length = bytes.windows(2).position(|it| it == b"\r\n")?;
    let line = std::str::from_utf8(&bytes[..length]).unwrap();
    let mut rest = &bytes[length + 2..];
    let reply = match line.split_at(1) {
        ("-", error) => Reply::Error(error.split(' ').next().unwrap().to_owned()),
        ("$", "-1") => Reply::Bulk(None),
        ("$", length) => {
            let length: usize = length.parse().unwrap();
            let bulk = rest.get(..length)?.to_vec();
            rest = rest.get(length + 2..)?;
            Reply::Bulk(Some(bulk))
        }
        ("*", count) if count != "-1" => {
            let count: usize = count.parse().unwrap();
            let parts: Option<Vec<_>> = (0..count).map(|_| read_reply(&mut rest)).collect();
            Reply::Array(parts?)
        }
        _ => Reply::Line(line.to_owned()),
    };
    *bytes = rest;
    Some(reply)
}

/// Replies whose order or exact number is up to the server.
fn comparable(command: &str, reply: Reply) -> Reply {
    match (command.split(' ').next().unwrap(), reply) {
        ("SMEMBERS" | "KEYS", Reply::Array(mut parts)) => {
            parts.sort_by_key(|part| format!("{part:?}"));
            Reply::Array(parts)
        }
        ("HGETALL", Reply::Array(parts)) => {
            let mut pairs: Vec<_> = parts.chunks(2).map(|pair| format!("{pair:?}")).collect();
            pairs.sort();
            Reply::Array(pairs.into_iter().map(Reply::Line).collect())
        }
        ("TTL" | "PTTL", Reply::Line(line)) if !line.starts_with(":-") => {
            Reply::Line("a while".to_owned())
        }
        (_, reply) => reply,
    }
}

struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) as usize % end
    }
}

/// A command as text, and as clients send it.
fn command(random: &mut Random) -> (String, Vec<u8>) {
    let mut text = Vec::new();
    let mut bytes = Vec::new();
    let template: Vec<&str> = TEMPLATES[random.below(TEMPLATES.len())].split(' ').collect();
    write!(bytes, "*{}\r\n", template.len()).unwrap();
    for word in template {
        let word = match word {
            kind @ ("K" | "T" | "L" | "H" | "S" | "Z") => {
                let is_any = kind == "K" || random.below(10) == 0;
                let kind = if is_any { ["T", "L", "H", "S", "Z"][random.below(5)] } else { kind };
                format!("{kind}{}", random.below(4)).into_bytes()
            }
            "V" => [b"a\r\nb".to_vec(), vec![0, 255], b"".to_vec(), b"b".to_vec()][random.below(4)]
                .clone(),
            "N" => (random.below(9) as i64 - 4).to_string().into_bytes(),
            other => other.as_bytes().to_vec(),
        };
        write!(bytes, "${}\r\n", word.len()).unwrap();
        bytes.extend_from_slice(&word);
        bytes.extend_from_slice(b"\r\n");
        text.push(word.escape_ascii().to_string());
    }
    (text.join(" "), bytes)
}

/// A process that ends with the test.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn replies_are_those_of_redis() {
    let socket = env::temp_dir().join(format!("onefold-redis-{}", process::id()));
    let Some(program) = onefold_untested::program("redis-server") else { return };
    let server = Command::new(program)
        .args(["--port", "0", "--save", "", "--unixsocket"])
        .arg(&socket)
        .stdout(Stdio::null())
        .spawn();
    let _server = Running(server.unwrap());
    let deadline = Instant::now() + Duration::from_secs(60);
    let mut real = loop {
        match UnixStream::connect(&socket) {
            Ok(stream) => break stream,
            Err(error) => {
                assert!(Instant::now() < deadline, "redis-server does not start: {error}")
            }
        }
        thread::sleep(Duration::from_millis(10));
    };
    let mut ours = Testing::<Redis>::start();
    let client = ours.open();
    let mut random = Random(1);
    for _ in 0..COMMANDS / BATCH {
        let commands: Vec<_> = (0..BATCH).map(|_| command(&mut random)).collect();
        let bytes: Vec<u8> = commands.iter().flat_map(|(_, bytes)| bytes.clone()).collect();
        real.write_all(&bytes).unwrap();
        let (first, second) = bytes.split_at(random.below(bytes.len()));
        ours.send(client, first);
        ours.send(client, second);
        let ours = ours.received(client);
        let (mut ours, mut theirs, mut had) = (&ours[..], Vec::new(), 0);
        for (text, _) in commands {
            let their = loop {
                let mut rest = &theirs[had..];
                if let Some(reply) = read_reply(&mut rest) {
                    had = theirs.len() - rest.len();
                    break reply;
                }
                let mut buffer = [0; 65536];
                let length = real.read(&mut buffer).unwrap();
                assert!(length > 0, "redis-server has ended");
                theirs.extend_from_slice(&buffer[..length]);
            };
            let our = read_reply(&mut ours).expect("each command has a reply");
            assert_eq!(comparable(&text, our), comparable(&text, their), "{text}");
        }
    }
    fs::remove_file(socket).unwrap();
}

/// Serves the example on a port of this machine, and says which.
fn serve() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let service = Arc::new(Mutex::new(Testing::<Redis>::start()));
    thread::spawn(move || {
        for stream in listener.incoming() {
            let (stream, service) = (stream.unwrap(), Arc::clone(&service));
            thread::spawn(move || talk(stream, &service));
        }
    });
    port
}

fn talk(mut stream: TcpStream, service: &Mutex<Testing<Redis>>) {
    let client = service.lock().unwrap().open();
    let mut buffer = [0; 65536];
    while let Ok(length @ 1..) = stream.read(&mut buffer) {
        let mut service = service.lock().unwrap();
        service.send(client, &buffer[..length]);
        let (replies, is_open) = (service.received(client), service.is_open(client));
        drop(service);
        if stream.write_all(&replies).is_err() || !is_open {
            break;
        }
    }
    service.lock().unwrap().close(client);
}

fn run(program: &str, port: u16, args: &[&str]) -> Option<String> {
    let mut command = Command::new(onefold_untested::program(program)?);
    let output = command.args(["-p", &port.to_string()]).args(args).output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{text}");
    Some(text)
}

#[test]
fn its_own_tools_are_content() {
    let port = serve();
    for (command, reply) in [
        (&["set", "colour", "blue"][..], "OK\n"),
        (&["get", "colour"], "blue\n"),
        (&["incr", "colour"], "ERR value is not an integer or out of range\n\n"),
        (&["incr", "visits"], "1\n"),
    ] {
        let Some(said) = run("redis-cli", port, command) else { return };
        assert_eq!(said, reply);
    }
    let Some(info) = run("redis-cli", port, &["info"]) else { return };
    assert!(info.contains("db0:keys=2"), "{info}");
    let benchmark = ["-q", "-n", "1000", "-P", "10", "-d", "100"];
    let Some(report) = run("redis-benchmark", port, &benchmark) else { return };
    assert!(!report.contains("WARNING") && !report.contains("rror"), "{report}");
    for test in
        ["PING_INLINE", "SPOP", "ZPOPMIN", "LRANGE_600 (first 600 elements)", "MSET (10 keys)"]
    {
        assert!(report.contains(&format!("{test}: ")), "{test} is missing: {report}");
    }
}

fn say(redis: &mut Testing<Redis>, client: Client, commands: &str) -> String {
    redis.send(client, commands);
    String::from_utf8(redis.received(client)).unwrap()
}

#[test]
fn keys_end_at_their_time() {
    let mut redis = Testing::<Redis>::start();
    let client = redis.open();
    let set =
        "SET short 1 EX 10\nSET long 1\nPEXPIRE long 20000\nSET kept 1 PX 10000\nPERSIST kept\n";
    assert_eq!(say(&mut redis, client, set), "+OK\r\n+OK\r\n:1\r\n+OK\r\n:1\r\n");
    redis.advance(9_999);
    assert_eq!(say(&mut redis, client, "TTL short\nPTTL short\nDBSIZE\n"), ":0\r\n:1\r\n:3\r\n");
    redis.advance(1);
    assert_eq!(say(&mut redis, client, "GET short\nTTL long\nDBSIZE\n"), "$-1\r\n:10\r\n:2\r\n");
    redis.advance(10_000);
    assert_eq!(say(&mut redis, client, "KEYS *\n"), "*1\r\n$4\r\nkept\r\n");
}

#[test]
fn a_set_loses_each_member_once() {
    let mut redis = Testing::<Redis>::start();
    let client = redis.open();
    say(&mut redis, client, "SADD set a b c d e f g h\n");
    let drawn = [(); 8].map(|()| say(&mut redis, client, "SPOP set\n"));
    assert!(!drawn.is_sorted(), "members are drawn at random");
    assert_eq!(BTreeSet::from(drawn).len(), 8);
    assert_eq!(say(&mut redis, client, "EXISTS set\n"), ":0\r\n");
}

#[test]
fn who_does_not_speak_the_protocol_is_told_so() {
    let mut redis = Testing::<Redis>::start();
    for (nonsense, reason) in [
        ("*1\r\n$99999999999\r\n".to_owned(), "invalid bulk length"),
        ("*-7\r\n".to_owned(), "invalid multibulk length"),
        ("x".repeat(70_000), "too big inline request"),
    ] {
        let client = redis.open();
        let answer = say(&mut redis, client, &nonsense);
        assert_eq!(answer, format!("-ERR Protocol error: {reason}\r\n"));
        assert!(!redis.is_open(client));
    }
}
