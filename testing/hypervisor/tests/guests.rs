//! Small programs under the hypervisor: each test is its own guest.

use std::fs::{self, File};
use std::io::{ErrorKind, IoSliceMut, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant, UNIX_EPOCH};

use onefold_hypervisor::{Machine, Order, is_guest, run_test, simulated};
use rustix::io::{Errno, ReadWriteFlags, preadv2};

const HOUR: Duration = Duration::from_hours(1);
const HERE: Machine = Machine(0);
const THERE: Machine = Machine(1);

/// Starts a script on the other machine, in the folder of the run.
fn start_there(script: &str) -> Child {
    Order::StartOn(THERE).give();
    let mut shell = Command::new("bash");
    shell.args(["-ec", script]).current_dir(std::env::temp_dir()).stdout(Stdio::piped());
    shell.spawn().expect("bash starts")
}

#[simulated]
#[test]
fn an_hour_passes_at_once_and_on_each_machines_own_clock() {
    if !is_guest() {
        return;
    }
    let began = Instant::now();
    thread::sleep(HOUR);
    assert_eq!(began.elapsed().as_secs(), 3600);

    Order::SetClockError(THERE, -600).give();
    let told = start_there("sleep 60; date +%s").wait_with_output().unwrap().stdout;
    let told: u64 = String::from_utf8(told).unwrap().trim().parse().unwrap();
    assert_eq!(UNIX_EPOCH.elapsed().unwrap().as_secs() - told, 600);
    assert_eq!(began.elapsed().as_secs(), 3660);
}

#[simulated]
#[test]
fn threads_race_and_tell_their_order() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let order = Arc::new(Mutex::new(Vec::new()));
    thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                let name: u64 = rand::random();
                thread::sleep(Duration::from_millis(1));
                order.lock().unwrap().extend(name.to_le_bytes());
            });
        }
    });
    let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    client.write_all(&order.lock().unwrap()).unwrap();
    drop(client);
    let mut received = Vec::new();
    listener.accept().unwrap().0.read_to_end(&mut received).unwrap();
    assert_eq!(received, *order.lock().unwrap());
}

#[test]
fn a_seed_gives_the_same_trace_twice_and_another_seed_another() {
    let run = |seed| run_test("threads_race_and_tell_their_order", seed);
    let Some(first) = run(7) else { return };
    assert_eq!(run(7), Some(first.clone()));
    assert_ne!(run(8), Some(first));
}

#[simulated]
#[test]
fn megabytes_pass_through_sockets_and_pipes_whole() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let sent: Vec<u8> = (0..3_000_000_u32).map(|number| (number % 251) as u8).collect();
    let mut cat = Command::new("cat").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut into_cat = cat.stdin.take().unwrap();
    let received = thread::scope(|scope| {
        scope.spawn(|| TcpStream::connect(address).unwrap().write_all(&sent).unwrap());
        scope.spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut bytes = Vec::new();
            stream.read_to_end(&mut bytes).unwrap();
            into_cat.write_all(&bytes).unwrap();
        });
        cat.wait_with_output().unwrap().stdout
    });
    assert!(received == sent);
    assert_eq!(TcpStream::connect(address).unwrap_err().kind(), ErrorKind::ConnectionRefused);
}

#[simulated]
#[test]
fn a_cut_link_holds_bytes_back_until_it_is_mended() {
    if !is_guest() {
        return;
    }
    let listener = TcpListener::bind("127.0.0.1:4000").unwrap();
    let mut child = start_there("exec 3<>/dev/tcp/127.0.0.1/4000; sleep 1; echo -n late >&3");
    let (mut stream, _) = listener.accept().unwrap();
    Order::Cut(THERE, HERE).give();
    stream.set_read_timeout(Some(HOUR)).unwrap();
    assert_eq!(stream.read(&mut [0]).unwrap_err().kind(), ErrorKind::WouldBlock);
    assert!(child.wait().unwrap().success());

    Order::Mend(THERE, HERE).give();
    assert_eq!(std::io::read_to_string(stream).unwrap(), "late");
    let outside = TcpStream::connect("192.0.2.1:80").unwrap_err();
    assert_eq!(outside.kind(), ErrorKind::NetworkUnreachable);
}

#[simulated]
#[test]
fn a_power_loss_keeps_what_was_synced_and_takes_some_of_the_rest() {
    if !is_guest() {
        return;
    }
    // `tee` writes through a descriptor of its own, and `sync` with a name calls `fsync`.
    let mut child = start_there(
        "for n in $(seq 20); do echo -n kept | tee $n; sync $n; echo -n late | tee -a $n; done >/dev/null
         sleep 100",
    );
    thread::sleep(Duration::from_secs(10));
    Order::LosePower(THERE).give();
    assert!(!child.wait().unwrap().success());
    let read = |number: u32| fs::read_to_string(std::env::temp_dir().join(number.to_string()));
    let mut contents: Vec<_> = (1..=20).map(|number| read(number).unwrap()).collect();
    contents.sort();
    contents.dedup();
    assert_eq!(contents, ["kept", "keptlate"]);
}

#[simulated]
#[test]
fn the_seed_decides_which_reads_find_their_bytes_in_the_page_cache() {
    if !is_guest() {
        return;
    }
    let path = std::env::temp_dir().join("cached");
    fs::write(&path, "some bytes").unwrap();
    let file = File::open(path).unwrap();
    let read = |_| {
        let mut bytes = [0; 8];
        let count = preadv2(&file, &mut [IoSliceMut::new(&mut bytes)], 5, ReadWriteFlags::NOWAIT)?;
        Ok(bytes[..count].to_vec())
    };
    let mut outcomes: Vec<Result<_, Errno>> = (0..200).map(read).collect();
    outcomes.sort_by_key(Result::is_err);
    outcomes.dedup();
    assert_eq!(outcomes, [Ok(b"bytes".to_vec()), Err(Errno::AGAIN)]);
}

#[simulated]
#[test]
fn a_stopped_process_stands_still_and_a_handler_runs_on_its_signal() {
    if !is_guest() {
        return;
    }
    let child =
        start_there("trap 'echo ended; exit' TERM; while true; do echo >>beats; sleep 1; done");
    let signal = |name: &str| {
        let script = format!("kill -{name} {}", child.id());
        assert!(Command::new("bash").args(["-c", &script]).status().unwrap().success());
    };
    let beats =
        || File::open(std::env::temp_dir().join("beats")).unwrap().metadata().unwrap().len();
    thread::sleep(Duration::from_millis(2500));
    signal("STOP");
    thread::sleep(HOUR);
    assert_eq!(beats(), 3);
    signal("CONT");
    thread::sleep(Duration::from_millis(500));
    assert_eq!(beats(), 4);
    signal("TERM");
    assert_eq!(child.wait_with_output().unwrap().stdout, b"ended\n");
}
