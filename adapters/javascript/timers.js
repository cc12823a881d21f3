// Timers whose failure costs at most one request.
//
// After a fault the node goes back to an earlier state, in which the timer that has failed is due
// again. So a stopped request loses its timers, and the node names any other timer that has failed.

import { failedBackgroundTask, requestState, setBackgroundTask } from "onefold:service/host@1.0.0";
import { report } from "./report.js";

/** @typedef {(work: () => void, ms: number) => number} SetTimer */

/** @type {{ setTimeout: SetTimer, setInterval: SetTimer, clearTimeout(timer: number): void }} */
const { setTimeout, setInterval, clearTimeout } = globalThis;

/** How long a stop, or a client that has left, can go unnoticed. */
const WATCH_MS = 1000;

/**
 * The timers of the present request that have yet to fire. Those of `setInterval` stay.
 * @type {Set<number>}
 */
const own = new Set();

/** @param {number} timer */
function mayFire(timer) {
  if (own.has(timer)) {
    setBackgroundTask(0);
    return requestState() !== "stopped";
  }
  // The engine counts timers from 0, which the node takes for no task.
  if (failedBackgroundTask() === timer + 1) return false;
  setBackgroundTask(timer + 1);
  // The promises that the timer settles go on before this one fires.
  setTimeout(() => setBackgroundTask(0), 0);
  return true;
}

/**
 * @param {SetTimer} set
 * @returns {any}
 */
function stoppable(set) {
  return (/** @type {Function} */ work, ms = 0, /** @type {unknown[]} */ ...values) => {
    const timer = set(() => {
      if (!mayFire(timer)) return clearTimeout(timer);
      if (set === setTimeout) own.delete(timer);
      try {
        work(...values);
      } catch (error) {
        report(error);
      }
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

/** Waits for the shortest time in which the engine does its other work. */
export function pause() {
  return new Promise((resolve) => setTimeout(() => resolve(null), 1));
}

export function endRequest() {
  if (requestState() === "stopped") own.forEach((timer) => clearTimeout(timer));
  own.clear();
  setBackgroundTask(0);
}
