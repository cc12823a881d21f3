//! A whole program, through everything that a service does with one.

use super::{COUNTER, Running, ask, engine, start, untracked_engine};

#[test]
fn a_counter_answers_and_goes_back() {
    for engine in [engine(), untracked_engine()] {
        let (mut program, mut host) = start(&engine, COUNTER);
        let mut ask =
            |program: &mut Running| ask(program, &mut host, "GET / HTTP/1.1\r\n\r\n").unwrap();
        assert_eq!(ask(&mut program), "HTTP/1.1 200 OK\r\n\r\n1");
        let image = program.image();
        assert_eq!(ask(&mut program), "HTTP/1.1 200 OK\r\n\r\n2");
        assert_ne!(program.image().digest(), image.digest());

        program.restore(&image).unwrap();
        assert_eq!(program.image().digest(), image.digest());
        assert_eq!(ask(&mut program), "HTTP/1.1 200 OK\r\n\r\n2");

        let mut other = engine.compile(COUNTER.as_bytes()).unwrap().program().unwrap();
        other.restore(&image).unwrap();
        assert_eq!(ask(&mut other), "HTTP/1.1 200 OK\r\n\r\n2");
        assert_eq!(other.image().digest(), program.image().digest());
    }
}
