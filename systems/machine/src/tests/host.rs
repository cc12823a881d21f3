//! A host for one program at a time.

use std::collections::BTreeMap;

use bytes::Bytes;
use onefold_pair::{Fault, Finding, Host, Number, Order, Question};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TestHost {
    pub(crate) time_ms: u64,
    pub(crate) random: u8,
    pub(crate) sent: Vec<(Number, String)>,
    pub(crate) closed: Vec<Number>,
    pub(crate) timers: BTreeMap<u64, u64>,
    pub(crate) keys: BTreeMap<Bytes, Bytes>,
    pub(crate) questions: Vec<Question>,
    pub(crate) orders: Vec<Order>,
    pub(crate) lines: Vec<String>,
    numbers: u64,
}

impl TestHost {
    /// A number that was never used.
    pub(crate) fn next(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }
}

impl Host for TestHost {
    fn time_ms(&self) -> u64 {
        self.time_ms
    }

    fn random(&mut self, buffer: &mut [u8]) {
        for byte in buffer {
            self.random = self.random.wrapping_mul(5).wrapping_add(1);
            *byte = self.random;
        }
    }

    fn send(&mut self, to: Number, bytes: Bytes) -> Result<(), Fault> {
        self.sent.push((to, String::from_utf8_lossy(&bytes).into_owned()));
        Ok(())
    }

    fn close(&mut self, connection: Number) {
        self.closed.push(connection);
    }

    fn set_timer(&mut self, timer: u64, after_ms: Option<u64>) -> Result<(), Fault> {
        match after_ms {
            Some(after_ms) => self.timers.insert(timer, self.time_ms + after_ms),
            None => self.timers.remove(&timer),
        };
        Ok(())
    }

    fn find(&mut self, question: Question) -> Finding {
        self.questions.push(question.clone());
        match question {
            Question::Get { key } => {
                self.keys.get(&key).map_or(Finding::Absent, |value| Finding::Found(value.clone()))
            }
            Question::Read { .. } => Finding::Failed("there are no files".to_string()),
        }
    }

    fn order(&mut self, order: Order) -> Result<u64, Fault> {
        self.orders.push(order);
        Ok(self.orders.len() as u64)
    }

    fn log(&mut self, line: &str) {
        self.lines.push(line.to_string());
    }
}
