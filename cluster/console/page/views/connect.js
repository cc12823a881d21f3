// How programs connect: this node's addresses, and a snippet for each usual client.

import { clientPorts } from "../lib/api.js";
import { copyButton } from "../lib/dialog.js";
import { fill, h } from "../lib/dom.js";
import { VARIABLES, endpoint, etcdSnippet, s3Snippets } from "../lib/snippets.js";
import { card, facts, heading, live, muted, sentence } from "../lib/widgets.js";

const CLUSTER_CA =
  "`ca.pem` stands for the certificate of the cluster's CA. `onefold login` saves it as `~/.config/onefold/login.ca.pem`, and nodes that make their own certificates have it in `tls/ca.pem`";

/** What a client needs to trust each port, by the issuer of its certificate. */
const S3_TRUST = {
  cluster: CLUSTER_CA,
  other: "the port has a certificate of its own. If your system does not trust its CA, name that to the client",
};
const ETCD_TRUST = {
  cluster: CLUSTER_CA,
  other: "`etcd-ca.pem` stands for the certificate of the CA that has issued the node's `--cert-file`",
  temporary: "the node makes a new CA at each start (`--auto-tls`), so clients cannot verify its certificate",
};
const NO_TLS = "None: the traffic is not encrypted";

/**
 * @param {string} title
 * @param {string} text
 */
function snippet(title, text) {
  const shown = h("pre", { tabindex: 0 }, text);
  const copy = copyButton(text, () => getSelection()?.selectAllChildren(shown), "small");
  return h(
    "div",
    { class: "snippet", role: "group", "aria-label": title },
    h("header", {}, h("h3", {}, title), copy),
    shown,
  );
}

/** @param {ClientPort} port */
function s3Card(port) {
  const url = endpoint(port, location.hostname);
  const trust = port.issuer === "cluster" ? S3_TRUST.cluster : S3_TRUST.other;
  const about = facts([
    ["Endpoint", h("code", {}, url)],
    ["TLS", sentence(port.issuer === null ? NO_TLS : trust)],
    ["Credentials", sentence("an access key. Users get one under Access, or from `onefold s3 key create`")],
  ]);
  const clients = s3Snippets(url, port).map(([client, text]) => snippet(client, text));
  return card("Files, with S3 clients", [about, snippet("First, in your shell", VARIABLES), clients]);
}

/** @param {ClientPort} port */
function etcdCredentials({ issuer, needs_client_certificate }) {
  if (!needs_client_certificate) return "None, unless etcd's authentication is enabled. Then add `--user NAME`";
  if (issuer === "cluster")
    return "`login.pem` stands for your client certificate with its key. `onefold login` saves it as `~/.config/onefold/login.pem`";
  return "`client.pem` and `client.key` stand for a client certificate from a CA in the node's `--trusted-ca-file`";
}

/** @param {ClientPort} port */
function etcdCard(port) {
  const url = endpoint(port, location.hostname);
  const about = facts([
    ["Endpoint", [h("code", {}, url), muted(" for the keyspace default")]],
    ["TLS", sentence(port.issuer === null ? NO_TLS : ETCD_TRUST[port.issuer])],
    ["Credentials", sentence(etcdCredentials(port))],
  ]);
  return card("Keys, with etcd clients", [about, snippet("etcdctl", etcdSnippet(url, port))]);
}

/** @param {Place} place */
export function showConnect({ root, signal, me }) {
  const content = live(signal, 0, async () => {
    const ports = await clientPorts();
    return [s3Card(ports.s3), me.role !== null && etcdCard(ports.etcd)];
  });
  const scope = `These are the ports of node ${me.node}; every node answers the same requests. Behind a proxy or a port mapping, use the address that leads there.`;
  fill(root, heading("Connect"), h("p", { class: "muted" }, scope), content.element);
}
