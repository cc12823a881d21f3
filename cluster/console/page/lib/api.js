// Asking the node.

/** The half of a session that no other port of this host gets to see. */
const PROOF = "onefold-proof";
/** Kept by this tab alone while it is at an identity provider, so that no other page can finish the sign-in. */
const TICKET = "onefold-ticket";

export class Refusal extends Error {
  /**
   * @param {number} status 0 if there was no answer.
   * @param {string} reason
   * @param {string} [code] S3's.
   */
  constructor(status, reason, code = "") {
    super(reason);
    this.status = status;
    this.code = code;
  }
}

export const proof = () => localStorage.getItem(PROOF) ?? "";

export const unanswered = () => new Refusal(0, "this node does not answer; wait, or open the console of another one");

/**
 * @param {string} path Below `api/`.
 * @param {RequestInit & { headers?: Record<string, string> }} [init]
 */
export async function request(path, init = {}) {
  const response = await fetch(`api/${path}`, { ...init, headers: { ...init.headers, [PROOF]: proof() } }).catch(
    (error) => {
      throw init.signal?.aborted ? error : unanswered();
    },
  );
  if (response.status === 401 && path !== "session") dispatchEvent(new Event("session-ended"));
  return response;
}

/** @param {Response} response */
async function json(response) {
  if (!response.ok) throw new Refusal(response.status, (await response.text()).trim());
  return response.json();
}

/**
 * @template {keyof Calls} C
 * @param {C} path
 * @param {Calls[C][0]} asked
 * @param {AbortSignal} [signal]
 * @returns {Promise<Calls[C][1]>}
 */
export async function call(path, asked, signal) {
  const headers = { "content-type": "application/json" };
  return json(await request(path, { method: "POST", headers, body: JSON.stringify(asked), signal }));
}

/** @param {Calls["session"][0]} shown */
export async function signIn(shown) {
  localStorage.setItem(PROOF, (await call("session", shown)).proof);
}

/** @returns {Promise<string[]>} The identity providers at which people can sign in. */
export const providers = async () => json(await request("providers"));

/** @param {string} provider */
export async function leaveForProvider(provider) {
  const { url, ticket } = await call("providers", { provider, redirect_url: location.origin + location.pathname });
  sessionStorage.setItem(TICKET, ticket);
  location.assign(url);
}

/** @returns {Calls["session"][0] | undefined} What signs in by the address: a link, or a provider's answer. */
export function shownInAddress() {
  const link = location.hash.match(/^#link=(.*)$/)?.[1];
  if (link !== undefined) return { link };
  const ticket = sessionStorage.getItem(TICKET);
  if (ticket === null || !new URLSearchParams(location.search).has("state")) return undefined;
  sessionStorage.removeItem(TICKET);
  return { provider: { ticket, query: location.search.slice(1) } };
}

/** @returns {Promise<Me>} */
export const whoAmI = async () => json(await request("session"));

/** @returns {Promise<{ s3: ClientPort, etcd: ClientPort }>} */
export const clientPorts = async () => json(await request("ports"));

/** The browser forgets the session even when the cluster cannot note its end. */
export async function signOut() {
  const asked = request("session", { method: "DELETE" });
  localStorage.removeItem(PROOF);
  await json(await asked);
}

// What is offered follows role and rights. What is allowed, the node decides at each request.

/**
 * Without an answer all is offered.
 * @param {Question[]} questions
 */
export const may = (...questions) => call("may", questions).catch(() => questions.map(() => true));

/**
 * Hides controls unless the user may use them. Within a live region, await `may` instead.
 * @param {Question} question
 * @param {HTMLElement[]} controls
 */
export function ifMay(question, ...controls) {
  const show = (/** @type {boolean} */ isShown) => controls.forEach((it) => (it.hidden = !isShown));
  show(false);
  may(question).then(([isAllowed]) => show(isAllowed));
  return controls;
}

/** @param {Me} me */
export const isAdmin = (me) => me.role === "admin";

/** @param {Me} me */
export const operates = (me) => isAdmin(me) || me.role === "operator";

/** @param {Me} me */
export const oversees = (me) => operates(me) || me.role === "reader";
