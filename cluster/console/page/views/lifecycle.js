// A bucket's settings: whether it keeps versions, and what expires.

import { Refusal, ifMay, may } from "../lib/api.js";
import { ask, confirm, input } from "../lib/dialog.js";
import { fill, h, href } from "../lib/dom.js";
import { count, moment } from "../lib/format.js";
import { field, read, s3, send, xml } from "../lib/s3.js";
import { actions, badge, button, card, heading, live, muted, table } from "../lib/widgets.js";
import { bucketCards } from "./bucket.js";

/**
 * The rules as they are stored, so that those which this page cannot make go back unchanged.
 * @param {string} bucket
 */
async function rulesOf(bucket) {
  try {
    return [...(await read({ bucket, lifecycle: "" })).getElementsByTagName("Rule")];
  } catch (error) {
    if (error instanceof Refusal && error.code === "NoSuchLifecycleConfiguration") return [];
    throw error;
  }
}

/**
 * @param {string} bucket
 * @param {(rules: Element[]) => Element[]} change
 */
async function changeRules(bucket, change) {
  const [rules, query] = [change(await rulesOf(bucket)), { bucket, lifecycle: "" }];
  await (rules.length > 0 ? send("PUT", query, xml("LifecycleConfiguration", ...rules)) : s3("DELETE", query));
}

/** @param {Element} rule */
function scope(rule) {
  const tags = [...rule.getElementsByTagName("Tag")].map((it) => `tag ${field(it, "Key")}=${field(it, "Value")}`);
  const named = [
    ["Prefix", "names that begin with %"],
    ["ObjectSizeGreaterThan", "over % bytes"],
    ["ObjectSizeLessThan", "under % bytes"],
  ];
  const bounds = named.flatMap(([name, words]) =>
    field(rule, name) ? words.replace("%", () => field(rule, name)) : [],
  );
  return [...bounds, ...tags].join(", ") || "all files";
}

/** @param {Element} rule */
function effect(rule) {
  const days = (/** @type {string} */ name) => field(rule, name) && count(Number(field(rule, name)), "day");
  const kept = field(rule, "NewerNoncurrentVersions");
  return [
    days("Days") && `files expire after ${days("Days")}`,
    field(rule, "Date") && `files expire on ${moment(Date.parse(field(rule, "Date")))}`,
    days("NoncurrentDays") &&
      `older versions go after ${days("NoncurrentDays")}${kept && `, but for the latest ${kept}`}`,
    field(rule, "ExpiredObjectDeleteMarker") === "true" && "lone delete markers go",
    days("DaysAfterInitiation") && `unfinished uploads end after ${days("DaysAfterInitiation")}`,
  ]
    .filter(Boolean)
    .join("; ");
}

/** @param {string} bucket */
function addRule(bucket) {
  const days = { type: "number", min: 1, required: false, placeholder: "never" };
  const fields = [
    input("Name of the rule", "id"),
    input("For names that begin with", "prefix", { required: false, placeholder: "all files" }),
    input("Delete files after so many days", "Days", days, "Also those that are that old already."),
    input("Delete older versions after so many days", "NoncurrentDays", days),
    input("End unfinished uploads after so many days", "DaysAfterInitiation", days),
  ];
  return ask("New lifecycle rule", fields, "Add the rule", (value) => {
    const after = (/** @type {string} */ action, /** @type {string} */ name) =>
      value(name) !== "" && xml(action, xml(name, value(name)));
    const rule = xml(
      "Rule",
      xml("ID", value("id")),
      xml("Status", "Enabled"),
      xml("Filter", xml("Prefix", value("prefix"))),
      after("Expiration", "Days"),
      after("NoncurrentVersionExpiration", "NoncurrentDays"),
      after("AbortIncompleteMultipartUpload", "DaysAfterInitiation"),
    );
    return changeRules(bucket, (rules) => [...rules, rule]);
  });
}

/** @param {Place} place */
export function showLifecycle(place) {
  const { root, query, signal } = place;
  const bucket = query.get("bucket") ?? "";
  const content = live(signal, 0, async (refresh) => {
    const [versioning, rules] = await Promise.all([read({ bucket, versioning: "" }, signal), rulesOf(bucket)]);
    const [mayVersion, mayRule] = await may(
      { files: ["PutBucketVersioning", bucket, null] },
      { files: ["PutLifecycleConfiguration", bucket, null] },
    );
    const keeps = field(versioning, "Status") === "Enabled";
    const [verb, status, meaning] = keeps
      ? ["Suspend", "Suspended", "Versions that exist stay. What is replaced or deleted from now on is not kept."]
      : [
          "Keep versions",
          "Enabled",
          "What is replaced or deleted stays, and takes space. This can be suspended but not undone, and folders here can no longer be renamed.",
        ];
    const toggle = () =>
      ask(`${verb}?`, h("p", {}, meaning), verb, () =>
        send("PUT", { bucket, versioning: "" }, xml("VersioningConfiguration", xml("Status", status))),
      ).then(refresh);
    const drop = (/** @type {Element} */ rule) =>
      confirm("Remove this rule?", effect(rule), "Remove", () =>
        changeRules(bucket, (all) => all.filter((it) => !it.isEqualNode(rule))),
      ).then(refresh);
    return [
      card(
        "Versions",
        h("p", {}, keeps ? "What is replaced or deleted is kept as a version." : "No new versions are kept."),
        mayVersion && button(verb, toggle, "small"),
      ),
      card(
        "Lifecycle",
        table(
          [
            [
              "Rule",
              (it) => [
                field(it, "ID") || muted("no name"),
                " ",
                field(it, "Status") !== "Enabled" && badge("plain", "off"),
              ],
              "text",
            ],
            ["For", scope, "text"],
            ["Effect", effect, "text"],
            ["", (it) => mayRule && actions(button("Remove", () => drop(it), "small danger"))],
          ],
          rules,
          "No rules: nothing expires.",
        ),
        mayRule && button("New rule", () => addRule(bucket).then(refresh), "small"),
      ),
    ];
  });
  const destroy = async () => {
    if (
      await confirm(`Delete the bucket ${bucket}?`, "It has to be empty, also of versions.", "Delete", () =>
        s3("DELETE", { bucket }),
      )
    )
      location.hash = href("buckets");
  };
  fill(
    root,
    heading(
      "Settings",
      [
        ["Files", href("buckets")],
        [bucket, href("folder", { bucket })],
      ],
      ifMay({ files: ["DeleteBucket", bucket, null] }, button("Delete the bucket", destroy, "danger")),
    ),
    live(signal, 0, (refresh) => bucketCards(bucket, place, refresh)).element,
    content.element,
  );
}
