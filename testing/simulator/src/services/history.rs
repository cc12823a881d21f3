//! What happened to the service, and whether that is what clients were told.
//!
//! All entries that any replica ever ran form a tree: a log that was lost leaves a branch that ends. What
//! was released has to lie on one path from the root, for as long as the service is not begun anew from a
//! snapshot. That ends a life of it: what came after the snapshot is lost, and that is declared.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    hash::BuildHasherDefault,
};

use onefold_checker::linearizability::{Operation, Register, Unproven, check, simplify};
use onefold_pair::{Digest, Mark, Position};

use super::program::{Act, Answer, TOTAL};
use crate::{
    clock::Micros,
    trace::Fnv,
    violation::{Checked, Violation, ensure},
};

/// Configurations that the search of one register's history may look at.
const CONFIGURATIONS_MAX: usize = 400_000;

type ByMark<T> = HashMap<(u64, u64), T, BuildHasherDefault<Fnv>>;

const fn key(mark: Mark) -> (u64, u64) {
    (mark.position.0, mark.chain)
}

#[derive(Debug, Default)]
struct Ran {
    /// The log before it.
    before: Mark,
    /// The requests that were handled.
    ops: Vec<u64>,
}

/// From one beginning of the service to the next.
#[derive(Debug, Default)]
struct Incarnation {
    /// The furthest that anything released was caused by.
    released: Mark,
    has_released: bool,
}

#[derive(Debug)]
struct Asked {
    act: Act,
    fails: bool,
    called: Micros,
    /// The answer, what caused it, in which life, and when it came.
    answered: Option<(Answer, Mark, usize, Micros)>,
}

#[derive(Debug, Default)]
pub(super) struct History {
    entries: ByMark<Ran>,
    digests: ByMark<Digest>,
    lives: Vec<Incarnation>,
    asked: BTreeMap<u64, Asked>,
    drawn: BTreeSet<u64>,
    /// Answers that were looked at.
    pub(super) checked: u64,
}

impl History {
    /// The service begins, or begins anew. Says which life this is.
    pub(super) fn begin_life(&mut self, from: Mark) -> Result<usize, Violation> {
        // One that was begun by who was deposed meanwhile never releases anything.
        if let Some(life) = self.lives.iter().rfind(|life| life.has_released) {
            let is_on_path = from.position <= life.released.position
                && self.mark_at(life.released, from.position) == from;
            ensure(is_on_path, "a new beginning loses no more than the end", || {
                format!("it begins from {from:?}, and {:?} was released", life.released)
            })?;
        }
        self.lives.push(Incarnation { released: from, has_released: false });
        Ok(self.lives.len() - 1)
    }

    pub(super) fn lives(&self) -> usize {
        self.lives.len()
    }

    /// A replica ran an entry; `ops` are the requests that it handled, as a primary knows them.
    pub(super) fn ran(&mut self, before: Mark, after: Mark, ops: Vec<u64>) {
        let known = self.entries.entry(key(after)).or_default();
        known.before = before;
        if !ops.is_empty() {
            known.ops = ops;
        }
    }

    /// The log up to a position, on the way to a mark.
    pub(super) fn mark_at(&self, tip: Mark, position: Position) -> Mark {
        let mut mark = tip;
        while mark.position > position {
            mark = self.entries[&key(mark)].before;
        }
        mark
    }

    /// Whether nothing that was released is missing in a log.
    pub(super) fn leads(&self, life: usize, tip: Mark) -> Checked {
        let released = self.lives[life].released;
        let has_all =
            tip.position >= released.position && self.mark_at(tip, released.position) == released;
        ensure(has_all, "who leads has all that was released", || {
            format!("it has {tip:?}, and {released:?} was released in life {life}")
        })
    }

    /// Something leaves that an entry caused. Says which.
    pub(super) fn released(
        &mut self,
        life: usize,
        tip: Mark,
        position: Position,
    ) -> Result<Mark, Violation> {
        let mark = self.mark_at(tip, position);
        let is_last = !self.lives[life + 1..].iter().any(|later| later.has_released);
        ensure(is_last, "two primaries never release at the same time", || {
            format!("{mark:?} of life {life}, when a later one had begun to answer")
        })?;
        let former = self.lives[life].released;
        let (older, newer) =
            if mark.position < former.position { (mark, former) } else { (former, mark) };
        let agrees = self.mark_at(newer, older.position) == older;
        ensure(agrees, "what is released never contradicts itself", || {
            format!("{mark:?} after {former:?} in life {life}")
        })?;
        self.lives[life] = Incarnation { released: newer, has_released: true };
        Ok(mark)
    }

    /// A replica took a checkpoint.
    pub(super) fn checkpoint(&mut self, mark: Mark, digest: Digest) -> Checked {
        let first = *self.digests.entry(key(mark)).or_insert(digest);
        ensure(first == digest, "replicas at one position are equal", || {
            format!("{digest:?} at {mark:?}, which was {first:?}")
        })
    }

    /// A client asks for something.
    pub(super) fn asked(&mut self, op: u64, act: Act, fails: bool, called: Micros) {
        self.asked.insert(op, Asked { act, fails, called, answered: None });
    }

    /// A client has its answer; nothing if the program failed.
    pub(super) fn answered(
        &mut self,
        op: u64,
        answer: Option<Answer>,
        caused_by: Mark,
        life: usize,
        now: Micros,
    ) -> Checked {
        let asked = self.asked.get_mut(&op).expect("it was asked");
        self.checked += 1;
        let Some(answer) = answer else {
            return ensure(asked.fails, "requests are handled", || format!("{op} {:?}", asked.act));
        };
        ensure(!asked.fails, "a program that failed answers nothing", || format!("{op}"))?;
        asked.answered = Some((answer, caused_by, life, now));
        let called = asked.called;
        match answer {
            Answer::Twice => ensure(false, "requests are handled exactly once", || format!("{op}")),
            Answer::Sum(sum) => {
                ensure(sum == TOTAL, "money neither comes nor goes", || format!("{op} saw {sum}"))
            }
            Answer::Drawn(drawn) => {
                let is_new = self.drawn.insert(drawn);
                ensure(is_new, "nothing random comes twice", || format!("{op} drew {drawn:x}"))
            }
            Answer::Found(time) => {
                ensure((called..=now).contains(&time), "what is read is present", || {
                    format!("{op} from {called} to {now} saw {time}")
                })
            }
            _ => Ok(()),
        }
    }

    /// Looks at each life as a whole.
    pub(super) fn judge(&self) -> Checked {
        (0..self.lives.len()).try_for_each(|life| self.judge_life(life))
    }

    /// What was handled in a life, from the first entry on that it knows.
    fn judge_life(&self, life: usize) -> Checked {
        let mut handled = BTreeSet::new();
        let mut path: ByMark<()> = HashMap::default();
        let mut mark = self.lives[life].released;
        while mark.position > Position::ZERO {
            path.insert(key(mark), ());
            let ran = &self.entries[&key(mark)];
            for &op in &ran.ops {
                let is_new = handled.insert(op);
                ensure(is_new, "requests are handled exactly once", || {
                    format!("{op} at {mark:?}")
                })?;
            }
            mark = ran.before;
        }
        let mut registers: BTreeMap<u8, (Vec<_>, Vec<u64>)> = BTreeMap::new();
        for (&op, asked) in &self.asked {
            let answered = asked.answered.filter(|(_, mark, ..)| path.contains_key(&key(*mark)));
            if let Some((_, mark, of, _)) = asked.answered.filter(|(_, _, of, _)| *of == life) {
                let is_kept = answered.is_some() && handled.contains(&op);
                ensure(is_kept, "nothing acknowledged is lost", || {
                    format!("{op}, answered by {mark:?} in life {of}")
                })?;
            }
            let Some((register, input)) = asked.act.on_register().filter(|_| handled.contains(&op))
            else {
                continue;
            };
            let output = answered.and_then(|(answer, ..)| answer.of_register());
            let returned = answered.map_or(u64::MAX, |(.., at)| at);
            let (history, ops) = registers.entry(register).or_default();
            history.push(Operation { input, output, called: asked.called, returned });
            ops.push(op);
        }
        for (register, (mut history, ops)) in registers {
            simplify(&mut history);
            check(&Register, &history, CONFIGURATIONS_MAX).map_err(|unproven| {
                let detail = match &unproven {
                    Unproven::Violated { at } => {
                        format!("register {register}: {unproven}, {} {:?}", ops[*at], history[*at])
                    }
                    Unproven::BudgetUsedUp { .. } => format!("register {register}: {unproven}"),
                };
                Violation { invariant: "histories are linearizable", detail }
            })?;
        }
        Ok(())
    }
}
