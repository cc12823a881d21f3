//! The program behind the port: it answers in every way in which one can.

use std::collections::BTreeMap;

use bytes::Bytes;
use onefold_pair::{Event, Fault, Host, Image, ModuleId, Modules, Number, Program};
use serde::{Deserialize, Serialize};

use crate::process::{COMMAND, HANDLER, Streamer};

/// What a client hears first from a service that greets.
pub(crate) const GREETING: &[u8] = b"hello\n";

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Tester {
    greets: bool,
    sum: u64,
    /// What came on each connection since its last line end.
    lines: BTreeMap<Number, Vec<u8>>,
    /// Whom to answer at a timer, and what.
    late: BTreeMap<u64, (Number, Vec<u8>)>,
    timers: u64,
    /// Who gets a MiB at each timer, and how many more.
    pours: BTreeMap<u64, (Number, u32)>,
}

/// Makes testers; they greet if the first byte of their module is 1.
#[derive(Clone, Copy)]
pub(crate) struct Testers;

impl Modules for Testers {
    fn make(&mut self, module: ModuleId) -> Result<Box<dyn Program + Send>, Fault> {
        if module == HANDLER || module == COMMAND {
            return Ok(Box::new(Streamer::new(module)));
        }
        Ok(Box::new(Tester { greets: module.0[0] == 1, ..Tester::default() }))
    }
}

fn ok(body: impl AsRef<[u8]>) -> Vec<u8> {
    [b"HTTP/1.1 200 OK\r\n\r\n", body.as_ref()].concat()
}

impl Tester {
    fn answer_late(
        &mut self,
        to: Number,
        answer: Vec<u8>,
        host: &mut dyn Host,
    ) -> Result<(), Fault> {
        self.timers += 1;
        self.late.insert(self.timers, (to, answer));
        host.set_timer(self.timers, Some(2))
    }

    fn pour(&mut self, to: Number, count: u32, host: &mut dyn Host) -> Result<(), Fault> {
        self.timers += 1;
        self.pours.insert(self.timers, (to, count));
        host.set_timer(self.timers, Some(1))
    }

    fn request(&mut self, to: Number, request: &[u8], host: &mut dyn Host) -> Result<(), Fault> {
        let end = request.windows(4).position(|bytes| bytes == b"\r\n\r\n").unwrap();
        let (head, body) = (std::str::from_utf8(&request[..end]).unwrap(), &request[end + 4..]);
        let target = head.split(' ').nth(1).unwrap();
        let answer = match target.split('?').next().unwrap() {
            "/add" => {
                self.sum += std::str::from_utf8(body).unwrap().parse::<u64>().unwrap();
                ok(self.sum.to_string())
            }
            "/sum" => ok(self.sum.to_string()),
            "/request" => ok(request),
            "/length" => ok(body.len().to_string()),
            "/echo" => ok(body),
            "/large" => ok(vec![b'a'; 16 << 20]),
            "/nothing" => b"HTTP/1.1 204 No Content\r\nx-a: 1\r\n\r\n".to_vec(),
            "/garbage" => b"garbage".to_vec(),
            "/late" => return self.answer_late(to, ok("late"), host),
            "/never" => return Ok(()),
            "/hang-up" => {
                host.close(to);
                return Ok(());
            }
            "/fail" => {
                self.sum += 1_000_000;
                return Err(Fault::new("it divided by zero\nat line 7"));
            }
            _ => b"HTTP/1.1 404 Not Found\r\n\r\n".to_vec(),
        };
        host.send(to, answer.into())
    }

    fn line(&mut self, from: Number, line: &[u8], host: &mut dyn Host) -> Result<(), Fault> {
        let (verb, rest) =
            line.split_at(line.iter().position(|it| *it == b' ').unwrap_or(line.len()));
        match verb {
            b"add" => {
                self.sum += std::str::from_utf8(&rest[1..]).unwrap().parse::<u64>().unwrap();
                host.send(from, format!("{}\n", self.sum).into())
            }
            b"late" => self.answer_late(from, b"late\n".to_vec(), host),
            b"pour" => self.pour(from, 40, host),
            b"fail" => Err(Fault::new("it failed")),
            b"quit" => {
                host.send(from, Bytes::from_static(b"bye\n"))?;
                host.close(from);
                Ok(())
            }
            _ => host.send(from, [line, b"\n"].concat().into()),
        }
    }
}

impl Program for Tester {
    fn handle(&mut self, event: Event<'_>, host: &mut dyn Host) -> Result<(), Fault> {
        match event {
            Event::Request(number, request) => self.request(number, request, host),
            Event::Opened(number) => {
                self.lines.insert(number, Vec::new());
                if self.greets { host.send(number, Bytes::from_static(GREETING)) } else { Ok(()) }
            }
            Event::Data(number, bytes) => {
                let mut text = self.lines.remove(&number).unwrap_or_default();
                text.extend_from_slice(bytes);
                let rest = text.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
                self.lines.insert(number, text.split_off(rest));
                let mut lines = text.split(|byte| *byte == b'\n').collect::<Vec<_>>();
                lines.pop();
                lines.into_iter().try_for_each(|line| self.line(number, line, host))
            }
            Event::Closed(number) => {
                self.lines.remove(&number);
                Ok(())
            }
            Event::Timer(timer) if self.pours.contains_key(&timer) => {
                let (to, left) = self.pours.remove(&timer).unwrap();
                host.send(to, vec![b'a'; 1 << 20].into())?;
                if left > 1 { self.pour(to, left - 1, host) } else { Ok(()) }
            }
            Event::Timer(timer) => {
                let (to, answer) = self.late.remove(&timer).unwrap();
                host.send(to, answer.into())
            }
            Event::Start | Event::Done(..) => Ok(()),
        }
    }

    fn save(&mut self, _: &mut dyn Host) -> Result<Bytes, Fault> {
        Ok(self.image().rest)
    }

    fn load(&mut self, state: &[u8], _: &mut dyn Host) -> Result<(), Fault> {
        *self = postcard::from_bytes(state).unwrap();
        Ok(())
    }

    fn image(&mut self) -> Image {
        Image { chunks: Vec::new(), rest: postcard::to_stdvec(self).unwrap().into() }
    }

    fn restore(&mut self, image: &Image) -> Result<(), Fault> {
        *self = postcard::from_bytes(&image.rest).unwrap();
        Ok(())
    }
}
