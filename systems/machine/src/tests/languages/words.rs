//! Counts how often words come in requests, with Rust's library.

use std::cell::RefCell;
use std::collections::HashMap;
use std::time::{Duration, Instant, SystemTime};

#[link(wasm_import_module = "onefold")]
unsafe extern "C" {
    fn event(offset: usize, to: *mut u8, length: usize);
    fn send(client: i64, bytes: *const u8, length: usize);
}

thread_local! {
    static COUNTS: RefCell<HashMap<String, u32>> = RefCell::default();
}

#[unsafe(no_mangle)]
extern "C" fn init() {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
    println!("begun at {}", now.as_secs());
    eprintln!("{:?}", std::fs::read("/etc/passwd").map_err(|error| error.kind()));
}

#[unsafe(no_mangle)]
extern "C" fn handle(kind: i32, client: i64, length: usize) {
    if kind == 5 {
        let start = Instant::now();
        std::thread::sleep(Duration::from_secs(2));
        println!("slept for {:?}", start.elapsed());
    }
    let mut request = vec![0; length];
    unsafe { event(0, request.as_mut_ptr(), length) };
    let request = String::from_utf8(request).expect("text");
    COUNTS.with_borrow_mut(|counts| {
        for word in request.split(' ') {
            *counts.entry(word.to_string()).or_default() += 1;
        }
        let most = counts.iter().max_by_key(|(_, count)| **count).unwrap();
        let answer = format!("{most:?}");
        unsafe { send(client, answer.as_ptr(), answer.len()) };
    });
}
