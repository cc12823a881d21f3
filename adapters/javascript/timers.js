// Timers that end with a request which the node has stopped.
//
// When a request fails in the middle of its answer, the node resumes it where it last waited. That
// is mostly at a timer, whose function would fail again.

import { requestState } from "onefold:service/host@1.0.0";

const { setTimeout, setInterval, clearTimeout } = globalThis;

/** How long a stop, or a client that has left, can go unnoticed. */
const WATCH_MS = 1000;

/**
 * The timers of the present request that have yet to fire. Those of `setInterval` stay.
 * @type {Set<number>}
 */
const own = new Set();

/**
 * @param {typeof setTimeout} set
 * @returns {any}
 */
function stoppable(set) {
  return (/** @type {Function} */ work, ms = 0, /** @type {unknown[]} */ ...values) => {
    const timer = set(() => {
      if (own.has(timer) && requestState() === "stopped") return;
      if (set === setTimeout) own.delete(timer);
      work(...values);
    }, ms);
    own.add(timer);
    return timer;
  };
}
globalThis.setTimeout = stoppable(setTimeout);
globalThis.setInterval = stoppable(setInterval);

/**
 * Calls a function now and then. Returns one that ends this.
 * @param {() => void} look
 */
export function watch(look) {
  const timer = setInterval(look, WATCH_MS);
  return () => clearTimeout(timer);
}

export function endRequest() {
  if (requestState() === "stopped") own.forEach((timer) => clearTimeout(timer));
  own.clear();
}
