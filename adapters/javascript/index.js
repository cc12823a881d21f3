// Serves wasi:http with a fetch handler. One instance gets all requests, so its variables last.

/// <reference path="./wasi.d.ts" />

import { requestState } from "onefold:service/host@1.0.0";
import { getEnvironment } from "wasi:cli/environment@0.2.12";
import { getDirectories } from "wasi:filesystem/preopens@0.2.12";
import { Fields, OutgoingBody, OutgoingResponse, ResponseOutparam } from "wasi:http/types@0.2.12";
import "./forms.js";
import { report } from "./report.js";
import { endRequest, pause, watch } from "./timers.js";

/** @import { IncomingRequest, InputStream, OutputStream } from "wasi:http/types@0.2.12" */
/** @typedef {{ waitUntil(work: Promise<unknown>): void, passThroughOnException(): void }} Context */
/** @typedef {(request: Request, env: any, context: any) => Response | Promise<Response>} Fetch */

const PIECE_BYTES = BigInt(256 << 10);

/** Only the node knows what holds for a connection, and WASI refuses these headers. */
const OF_THE_CONNECTION = /^(connection|host|http2-settings|keep-alive|proxy-(authenticate|authorization|connection)|transfer-encoding|upgrade)$/;

const DISPOSE = Symbol.dispose ?? Symbol.for("dispose");

/**
 * Stands in for `Response.clone`, which the engine lacks.
 * @this {Response}
 */
function clone() {
  const [own, other] = this.body?.tee() ?? [null, null];
  const kept = new Response(own, this);
  for (const name of /** @type {const} */ (["body", "bodyUsed"])) {
    Object.defineProperty(this, name, { configurable: true, get: () => kept[name] });
  }
  for (const name of /** @type {const} */ (["arrayBuffer", "blob", "formData", "json", "text"])) {
    Object.defineProperty(this, name, { configurable: true, value: () => kept[name]() });
  }
  return new Response(other, this);
}
Response.prototype.clone ??= clone;

let hasCalled = false;
const fetchOfEngine = globalThis.fetch;
globalThis.fetch = (...values) => {
  hasCalled = true;
  return fetchOfEngine(...values);
};

/** The engine sends a call only while its handler waits, and one that is not awaited has to leave too. */
async function sendCalls() {
  if (hasCalled && requestState() !== "stopped") await pause();
  hasCalled = false;
}

/** @param {any[]} resources */
function drop(...resources) {
  for (const resource of resources) resource?.[DISPOSE]?.();
}

/**
 * The bytes of a scratch file, such as one that came with `--files`, or null if there is none.
 * @param {string} path
 * @returns {Uint8Array<ArrayBuffer> | null}
 */
export function readFile(path) {
  const [[root]] = getDirectories();
  let file;
  try {
    file = root.openAt({ symlinkFollow: true }, path.replace(/^\/+/, ""), {}, { read: true });
    const bytes = new Uint8Array(Number(file.stat().size));
    for (let offset = 0; offset < bytes.length; ) {
      const [piece] = file.read(PIECE_BYTES, BigInt(offset));
      bytes.set(piece, offset);
      offset += piece.length;
    }
    return file.stat().type === "regular-file" ? bytes : null;
  } catch {
    return null;
  } finally {
    drop(file, root);
  }
}

/** @param {InputStream} stream */
function readable(stream) {
  /** @param {ReadableStreamDefaultController<Uint8Array>} controller */
  function pull(controller) {
    try {
      controller.enqueue(stream.blockingRead(PIECE_BYTES));
    } catch (error) {
      if (/** @type {any} */ (error)?.payload?.tag === "closed") controller.close();
      else controller.error(new Error("the request's body was cut off"));
    }
  }
  return new ReadableStream({ pull }, { highWaterMark: 0 });
}

/**
 * @param {IncomingRequest} incoming
 * @param {InputStream} stream
 */
function toRequest(incoming, stream) {
  const { tag, val } = incoming.method();
  const method = val ?? tag.toUpperCase();
  const scheme = incoming.scheme()?.tag === "HTTPS" ? "https" : "http";
  const host = incoming.authority() ?? "localhost";
  const fields = incoming.headers();
  const headers = new Headers([["host", host]]);
  const cookies = [];
  for (const [name, bytes] of fields.entries()) {
    const value = String.fromCharCode(...bytes);
    if (name === "cookie") cookies.push(value);
    else headers.append(name, value);
  }
  if (cookies.length > 0) headers.set("cookie", cookies.join("; "));
  drop(fields);
  const body = method === "GET" || method === "HEAD" ? null : readable(stream);
  const { origin } = new URL(`${scheme}://${host}`);
  const url = `${origin}${incoming.pathWithQuery() ?? "/"}`;
  // The engine's Request drops `host`.
  const request = new Request(url, { method, headers, body });
  return Object.defineProperty(request, "headers", { value: headers });
}

/** @param {Response} response */
function toOutgoing(response) {
  /** @type {[string, Uint8Array][]} */
  const entries = [];
  for (const [name, value] of response.headers) {
    if (OF_THE_CONNECTION.test(name)) continue;
    entries.push([name, Uint8Array.from(value, (character) => character.charCodeAt(0))]);
  }
  const outgoing = new OutgoingResponse(Fields.fromList(entries));
  outgoing.setStatusCode(response.status);
  return outgoing;
}

/**
 * Says whether the client is still there.
 * @param {OutputStream} stream
 * @param {Uint8Array} bytes
 */
function write(stream, bytes) {
  try {
    for (let offset = 0; offset < bytes.length; ) {
      const room = Number(stream.checkWrite());
      if (room > 0) {
        stream.write(bytes.subarray(offset, offset + room));
        offset += room;
      } else {
        const writable = stream.subscribe();
        writable.block();
        drop(writable);
      }
    }
    return true;
  } catch {
    return false;
  }
}

/**
 * Ends the reading of a body that nobody takes. The source of a stopped request is not told, since it would run on.
 * @param {ReadableStreamDefaultReader<Uint8Array>} reader
 */
async function giveUp(reader) {
  if (requestState() === "left") await reader.cancel();
  if (requestState() === "stopped") reader.releaseLock();
}

/**
 * A body that fails is dropped and not finished, so that the client's answer is cut off.
 * @param {ReadableStream<Uint8Array> | null} source
 * @param {OutgoingBody} body
 */
async function send(source, body) {
  const stream = body.write();
  const reader = source?.getReader();
  const endWatch = watch(() => reader && giveUp(reader).catch(report));
  try {
    for (let piece; reader && !(piece = await reader.read()).done; ) {
      // The bytes of a request are of another realm, so `instanceof` would refuse them.
      if (!ArrayBuffer.isView(piece.value)) throw new TypeError("a body consists of bytes");
      if (!write(stream, piece.value)) return await giveUp(reader);
    }
  } catch (error) {
    if (requestState() !== "stopped") report(error);
    return drop(stream, body);
  } finally {
    endWatch();
  }
  drop(stream);
  try {
    OutgoingBody.finish(body, undefined);
  } catch {
    // An answer to HEAD is shorter than its Content-Length. The node cuts off any other that is.
  }
}

/**
 * Waits for the work that outlasts an answer, unless the request is stopped.
 * @param {Promise<unknown>[]} pending
 */
async function settle(pending) {
  if (pending.length === 0) return;
  let endWatch = () => {};
  const stopped = new Promise((resolve) => {
    endWatch = watch(() => requestState() === "stopped" && resolve(null));
  });
  await Promise.race([Promise.all(pending), stopped]);
  endWatch();
}

/**
 * The export `incomingHandler` for an application. Its `fetch` gets the service's variables as `env`.
 * @param {{ fetch: Fetch }} application
 */
export function handlerFor(application) {
  if (typeof application?.fetch !== "function") {
    throw new TypeError("the application's default export needs a function `fetch`");
  }
  return {
    /**
     * @param {IncomingRequest} incoming
     * @param {ResponseOutparam} out
     */
    async handle(incoming, out) {
      const incomingBody = incoming.consume();
      const input = incomingBody.stream();
      /** @type {Promise<unknown>[]} */
      const pending = [];
      /** @type {Context} */
      const context = {
        waitUntil: (work) => void pending.push(work.catch(report)),
        passThroughOnException() {},
      };
      let response, outgoing;
      try {
        const env = Object.fromEntries(getEnvironment());
        response = await application.fetch(toRequest(incoming, input), env, context);
        outgoing = toOutgoing(response);
      } catch (error) {
        report(error);
        response = new Response("Internal Server Error\n", { status: 500 });
        outgoing = toOutgoing(response);
      }
      const body = outgoing.body();
      ResponseOutparam.set(out, { tag: "ok", val: outgoing });
      await send(response.body, body);
      await settle(pending);
      await sendCalls();
      endRequest();
      drop(input, incomingBody, incoming);
    },
  };
}
