//! A server that answers with what it was started with, how often it was started, and how often it was asked since.
//! It ends at `/exit`, and fails at once with the argument `fail`.

use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpListener;
use std::{env, fs, process};

fn main() -> io::Result<()> {
    let arguments = env::args().collect::<Vec<_>>().join(" ");
    let variables: String = env::vars().map(|(name, value)| format!("{name}={value};")).collect();
    println!("started with {variables}");
    if arguments.ends_with("fail") {
        process::exit(1);
    }
    let starts = fs::read("/starts").unwrap_or_default().len() + 1;
    fs::write("/starts", vec![0; starts])?;
    for (request, connection) in (1..).zip(TcpListener::bind("0.0.0.0:80")?.incoming()) {
        let mut connection = connection?;
        let lines = BufReader::new(&connection).lines().map_while(Result::ok);
        let head: String = lines.take_while(|line| !line.is_empty()).collect();
        if head.starts_with("GET /exit") {
            return Ok(());
        }
        let body = format!("{arguments} | {variables} | start {starts}, request {request}");
        let length = body.len();
        let answer = format!("HTTP/1.0 200 OK\r\ncontent-length: {length}\r\n\r\n{body}");
        connection.write_all(answer.as_bytes())?;
    }
    Ok(())
}
