//! Which module gave an order, and so whose rights it needs. Orders may still wait when an upgrade hands the
//! service to another owner.

use onefold_pair::{ModuleId, Orders};

/// The modules that a replica has seen run, as far as their orders may wait.
pub(super) struct Provenance {
    present: ModuleId,
    /// Each earlier module with the number of the first order that it cannot have given.
    former: Vec<(ModuleId, u64)>,
}

impl Provenance {
    pub(super) fn new(present: ModuleId) -> Self {
        Self { present, former: Vec::new() }
    }

    /// Learns the state after an event.
    pub(super) fn note(&mut self, module: ModuleId, orders: &Orders) {
        if module != self.present {
            self.former.push((std::mem::replace(&mut self.present, module), orders.next));
        }
        let first = orders.waiting.front().map_or(orders.next, |order| order.number);
        self.former.retain(|(_, end)| *end > first);
    }

    /// The modules that may have given an order. In an upgrade, both the old and the new one give some.
    pub(super) fn modules_of(&self, order: u64) -> Vec<ModuleId> {
        let former = self.former.iter().filter(|(_, end)| order < *end);
        former.map(|(module, _)| *module).chain([self.present]).collect()
    }
}

#[cfg(test)]
mod tests {
    use onefold_pair::{Order, Ordered, Position};

    use super::*;

    fn waiting(numbers: std::ops::Range<u64>) -> Orders {
        let order = Order::Remove { path: "/a/b".to_owned() };
        let ordered = |number| Ordered { number, position: Position::ZERO, order: order.clone() };
        Orders { next: numbers.end, waiting: numbers.map(ordered).collect() }
    }

    #[test]
    fn orders_that_wait_at_an_upgrade_stay_with_the_module_before() {
        let [old, new] = [ModuleId([1; 32]), ModuleId([2; 32])];
        let mut provenance = Provenance::new(old);
        provenance.note(new, &waiting(3..5));
        provenance.note(new, &waiting(4..6));
        assert_eq!(provenance.modules_of(4), [old, new]);
        assert_eq!(provenance.modules_of(5), [new]);
        provenance.note(new, &waiting(5..6));
        assert!(provenance.former.is_empty(), "none of its orders waits");
    }
}
