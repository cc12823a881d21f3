// The buckets.

import { call, ifMay } from "../lib/api.js";
import { ask, input } from "../lib/dialog.js";
import { fill, href } from "../lib/dom.js";
import { bytes, moment, whole } from "../lib/format.js";
import { field, read, s3 } from "../lib/s3.js";
import { badge, button, card, heading, icon, link, live, muted, table } from "../lib/widgets.js";

/**
 * An access key that is no user gets S3's list, which has no sizes.
 * @param {Place} place
 * @returns {Promise<Bucket[]>}
 */
async function buckets({ me, signal }) {
  if (me.role !== null) return call("call/files.buckets", null, signal);
  const found = (await read({}, signal)).getElementsByTagName("Bucket");
  return [...found].map((it) => ({ name: field(it, "Name"), created: Date.parse(field(it, "CreationDate")) }));
}

function create() {
  return ask(
    "New bucket",
    input("Name", "name", {}, "3 to 63 lower-case letters, digits, hyphens and dots."),
    "Create",
    async (value) => {
      await s3("PUT", { bucket: value("name") });
      location.hash = href("folder", { bucket: value("name") });
    },
  );
}

/** @param {Place} place */
export function showBuckets(place) {
  const content = live(place.signal, 10, async () =>
    card(
      null,
      table(
        [
          ["Bucket", (it) => link(href("folder", { bucket: it.name }), icon("folder"), it.name)],
          ["Files", (it) => (it.used ? whole(it.used.files) : muted("–")), "number"],
          [
            "Size",
            (it) => [
              it.used ? bytes(it.used.bytes) : muted("–"),
              !!it.quota?.bytes && muted(` of ${bytes(it.quota.bytes)}`),
            ],
            "number",
          ],
          [
            "Versions",
            (it) =>
              it.versioning === "Enabled"
                ? badge("info", "kept")
                : muted(it.versioning === "Suspended" ? "suspended" : "–"),
            "wide",
          ],
          ["Created", (it) => moment(it.created), "wide"],
        ],
        await buckets(place),
        "There is no bucket that you may see.",
      ),
    ),
  );
  fill(
    place.root,
    heading("Files", [], ifMay({ files: ["CreateBucket", "", null] }, button("New bucket", create, "primary"))),
    content.element,
  );
}
