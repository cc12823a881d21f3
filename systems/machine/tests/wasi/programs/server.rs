//! A server for both previews that takes the words of each line as commands. It serves one connection at a time.

use std::hash::{BuildHasher, RandomState};
use std::hint::black_box;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::fd::FromRawFd;
use std::time::{Duration, Instant};
use std::{env, fs, process, thread};

fn main() -> io::Result<()> {
    if env::var_os("REFUSE").is_some() {
        return Err(io::Error::other("refused"));
    }
    if env::var_os("LATE").is_some() {
        thread::sleep(Duration::from_millis(20));
        return Err(io::Error::other("late"));
    }
    let listener = if cfg!(target_env = "p1") {
        // SAFETY: the host has opened it for this.
        unsafe { TcpListener::from_raw_fd(3) }
    } else {
        TcpListener::bind("localhost:8080")?
    };
    println!("started with {:?} and {:?}", env::args().collect::<Vec<_>>(), env::var("NAME"));
    let mut count = 0;
    loop {
        let (connection, _) = listener.accept()?;
        if let Err(error) = serve(&connection, &mut count) {
            eprintln!("lost a client: {error}");
        }
    }
}

fn serve(mut connection: &TcpStream, count: &mut u64) -> io::Result<()> {
    for line in BufReader::new(connection).lines() {
        for command in line?.split(' ') {
            match command {
                "count" => {
                    *count += 1;
                    write!(connection, "{count}")?;
                }
                "file" => {
                    fs::File::options().append(true).create(true).open("marks")?.write_all(b"x")?;
                    connection.write_all(&fs::read("marks")?)?;
                }
                "fill" => {
                    let mut file = fs::File::create("large")?;
                    let block = vec![1; 1 << 20];
                    let blocks = (0..).take_while(|_| file.write_all(&block).is_ok()).count();
                    let has_memory = black_box(&mut Vec::<u8>::new()).try_reserve(8 << 20).is_ok();
                    write!(connection, "{blocks} {has_memory}")?;
                }
                "sleep" => {
                    let began = Instant::now();
                    thread::sleep(Duration::from_secs(2));
                    write!(connection, "{} s", began.elapsed().as_secs())?;
                }
                "random" => write!(connection, "{}", RandomState::new().hash_one(0))?,
                "peer" => write!(connection, "{}", connection.peer_addr()?)?,
                "shut" => connection.shutdown(Shutdown::Write)?,
                "flood" => loop {
                    connection.write_all(&[b'.'; 1 << 16])?;
                },
                "search" => {
                    let began = Instant::now();
                    while began.elapsed() < Duration::from_millis(50) {
                        black_box((0..20_000_u64).map(black_box).sum::<u64>());
                    }
                    write!(connection, "{}", began.elapsed().as_micros())?;
                }
                "persist" => {
                    let began = Instant::now();
                    while began.elapsed() < Duration::from_millis(1300) {
                        black_box((0..20_000_u64).map(black_box).sum::<u64>());
                    }
                }
                "hash" => write!(connection, "{}", (0..100_000_000_u64).map(black_box).sum::<u64>())?,
                "line" => {
                    let mut line = String::new();
                    BufReader::new(connection).read_line(&mut line).unwrap();
                }
                "work" => work(20),
                "toil" => work(usize::MAX),
                "exit" => process::exit(0),
                "quit" => process::exit(1),
                _ => panic!("no command {command}"),
            }
        }
    }
    write!(connection, "bye")
}

fn work(rounds: usize) {
    for round in 0..rounds {
        println!("round {round}: {}", (0..5_000_000_u64).map(black_box).sum::<u64>());
    }
}
