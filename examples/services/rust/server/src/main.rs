//! A server with `main` and the standard library alone. It answers each line with the number of times that it
//! has seen this line, and serves one connection at a time. Its argument is the address to listen at.

use std::collections::HashMap;
use std::env;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};

fn main() -> io::Result<()> {
    let address = env::args().nth(1).unwrap_or_else(|| "127.0.0.1:8080".to_owned());
    let listener = TcpListener::bind(address)?;
    println!("listening at {}", listener.local_addr()?);
    let mut seen = HashMap::new();
    loop {
        let (connection, client) = listener.accept()?;
        if let Err(error) = serve(&connection, &mut seen) {
            eprintln!("{client}: {error}");
        }
    }
}

fn serve(mut connection: &TcpStream, seen: &mut HashMap<String, u64>) -> io::Result<()> {
    for line in BufReader::new(connection).lines() {
        let count = seen.entry(line?).or_default();
        *count += 1;
        connection.write_all(format!("{count}\n").as_bytes())?;
    }
    Ok(())
}
