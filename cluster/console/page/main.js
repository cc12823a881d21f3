// The frame around the views, and which of them the address means.

import { Refusal, isAdmin, oversees, proof, shownInAddress, signIn, signOut, whoAmI } from "./lib/api.js";
import { fill, h, href } from "./lib/dom.js";
import { button, icon, muted, reason, toasts } from "./lib/widgets.js";
import { showAccess } from "./views/access.js";
import { showAudit } from "./views/audit.js";
import { showBuckets } from "./views/buckets.js";
import { showConnect } from "./views/connect.js";
import { showFile } from "./views/file.js";
import { showFolder } from "./views/folder.js";
import { showJob, showJobs } from "./views/jobs.js";
import { showKeys, showKeyspaces } from "./views/keys.js";
import { showLifecycle } from "./views/lifecycle.js";
import { showNode, showNodes } from "./views/nodes.js";
import { showOverview } from "./views/overview.js";
import { showRecovery } from "./views/recovery.js";
import { showService, showServices } from "./views/services.js";
import { askToSignIn, brand } from "./views/sign-in.js";
import { cancelUploads, uploadsPanel } from "./views/uploads.js";

const isUser = (/** @type {Me} */ me) => me.role !== null;

/**
 * The first view of each is the one in the menu.
 * @type {{ title: string, icon: Parameters<typeof icon>[0], isFor: (me: Me) => boolean, views: Record<string, (place: Place) => void> }[]}
 */
const SECTIONS = [
  { title: "Overview", icon: "overview", isFor: oversees, views: { overview: showOverview } },
  { title: "Nodes", icon: "nodes", isFor: oversees, views: { nodes: showNodes, node: showNode } },
  {
    title: "Files",
    icon: "folder",
    isFor: () => true,
    views: { buckets: showBuckets, folder: showFolder, file: showFile, lifecycle: showLifecycle },
  },
  { title: "Key-value", icon: "keys", isFor: isUser, views: { keyspaces: showKeyspaces, keys: showKeys } },
  { title: "Jobs", icon: "jobs", isFor: isUser, views: { jobs: showJobs, job: showJob } },
  { title: "Services", icon: "services", isFor: isUser, views: { services: showServices, service: showService } },
  { title: "Connect", icon: "connect", isFor: () => true, views: { connect: showConnect } },
  { title: "Recovery", icon: "recovery", isFor: oversees, views: { recovery: showRecovery } },
  { title: "Access", icon: "access", isFor: (me) => me.is_user || me.role === "admin", views: { access: showAccess } },
  { title: "Audit log", icon: "file", isFor: isAdmin, views: { audit: showAudit } },
];

const THEME = "onefold-theme";
let shown = new AbortController();
/** Draws the view of the address; nothing while nobody is signed in. */
let route = () => {};

function themeChoice() {
  const choice = h(
    "select",
    { "aria-label": "Theme" },
    ["System", "Light", "Dark"].map((it) => h("option", { value: it.toLowerCase() }, `${it} theme`)),
  );
  choice.value = localStorage.getItem(THEME) ?? "system";
  choice.onchange = () => localStorage.setItem(THEME, (document.documentElement.dataset.theme = choice.value));
  return choice;
}

/** @param {Me} me */
function frame(me) {
  const sections = SECTIONS.filter((it) => it.isFor(me));
  const menu = h("nav", { "aria-label": "Sections" });
  const main = h("main", { tabindex: -1 });
  const leave = button("Sign out", () =>
    signOut().then(
      () => start(),
      (error) => start(`this browser is signed out, but the cluster could not note it: ${reason(error)}`),
    ),
  );
  const who = h("div", { class: "who" }, h("strong", {}, me.name), muted(me.role ?? "files only"));
  const where = h(
    "small",
    { class: "muted" },
    `Node ${me.node}, version ${me.version}`,
    h("br"),
    `Cluster ${me.cluster}`,
  );
  const side = h("aside", {}, brand(), menu, h("footer", {}, who, themeChoice(), leave, where));
  fill(
    document.body,
    button("Skip to the content", () => main.focus(), "skip"),
    side,
    main,
    uploadsPanel,
    toasts,
  );

  route = () => {
    shown.abort();
    shown = new AbortController();
    for (const dialog of document.querySelectorAll("dialog")) dialog.close();
    const [, name = "", query = ""] = location.hash.match(/^#\/(\w+)\??(.*)$/) ?? [];
    const section = sections.find((it) => Object.hasOwn(it.views, name));
    const home = (/** @type {typeof SECTIONS[0]} */ it) => href(Object.keys(it.views)[0]);
    if (!section) return location.replace(home(sections[0]));
    fill(
      menu,
      sections.map((it) =>
        h("a", { href: home(it), "aria-current": it === section && "page" }, icon(it.icon), it.title),
      ),
    );
    const root = h("div", { class: "stack view" });
    fill(main, root).focus({ preventScroll: true });
    scrollTo(0, 0);
    section.views[name]({ root, query: new URLSearchParams(query), signal: shown.signal, me });
  };
  route();
}

/** @param {string} [news] Why somebody has to sign in. */
async function start(news) {
  shown.abort();
  cancelUploads();
  route = () => {};
  const inAddress = shownInAddress();
  // Out of the address bar and the history.
  if (inAddress) history.replaceState(null, "", location.pathname);
  try {
    if (inAddress) await signIn(inAddress);
    if (proof()) return frame(await whoAmI());
  } catch (error) {
    news = reason(error);
    // A node that starts or is gone has not ended the session.
    if (!inAddress && error instanceof Refusal && error.status !== 401) return askToSignIn(news, start, true);
  }
  askToSignIn(news, start);
}

document.documentElement.dataset.theme = localStorage.getItem(THEME) ?? "system";
addEventListener("hashchange", () => (location.hash.startsWith("#link=") ? start() : route()));
addEventListener("session-ended", () => shown.signal.aborted || start());
addEventListener("keydown", (event) => {
  const search = /** @type {HTMLElement | null} */ (document.querySelector("input[type=search]"));
  if (event.key !== "/" || !search || document.activeElement?.matches("input:not([type=checkbox]), textarea, dialog *"))
    return;
  event.preventDefault();
  search.focus();
});
// A file that is dropped beside its target would take the page's place.
for (const name of ["dragover", "drop"]) addEventListener(name, (event) => event.preventDefault());
start();
