// Questions that wait for their answer.

import { fill, h } from "./dom.js";
import { actions, button, failure, toast } from "./widgets.js";

/**
 * Shows a form until `submit` has succeeded or it is given up; says which.
 * @param {string} title
 * @param {Child} content
 * @param {string | null} verb On the button; null for a dialog that only tells something.
 * @param {(value: (name: string) => string) => unknown} [submit] What it throws is shown in the form.
 * @param {string} [kind] Of the button.
 * @returns {Promise<boolean>}
 */
export function ask(title, content, verb, submit = () => {}, kind = "primary") {
  const trouble = h("div", { class: "stack" });
  const proceed = h("button", { class: kind }, verb ?? "Done");
  const offered = actions(verb !== null && button("Cancel", () => dialog.close()), proceed);
  const form = h("form", { class: "stack" }, h("h2", {}, title), content, trouble, offered);
  const dialog = h("dialog", { "aria-label": title }, form);
  form.onsubmit = async (event) => {
    event.preventDefault();
    const values = new FormData(form);
    proceed.disabled = true;
    try {
      await submit((name) => String(values.get(name) ?? ""));
      dialog.close("done");
    } catch (error) {
      fill(trouble, failure(error));
      proceed.disabled = false;
      proceed.focus();
    }
  };
  document.body.append(dialog);
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.onclose = () => {
      dialog.remove();
      resolve(dialog.returnValue === "done");
    };
  });
}

/**
 * Asks before something is destroyed.
 * @param {string} title
 * @param {Child} consequence
 * @param {string} verb
 * @param {() => unknown} action
 * @param {string} [name] To be typed, where much is lost.
 */
export function confirm(title, consequence, verb, action, name) {
  const content = [h("p", {}, consequence), name !== undefined && input(`Type ${name} to go on`, "name")];
  const submit = (/** @type {(name: string) => string} */ value) => {
    if (name !== undefined && value("name") !== name) throw new Error(`that is not ${name}`);
    return action();
  };
  return ask(title, content, verb, submit, "danger");
}

/**
 * @param {string} label
 * @param {Child} control
 * @param {Child} [hint]
 */
export const labelled = (label, control, hint) =>
  h("label", { class: "field" }, h("span", {}, label), control, hint && h("small", {}, hint));

/**
 * @param {string} label
 * @param {string} name
 * @param {import("./dom.js").Attributes} [attributes]
 * @param {Child} [hint]
 */
export const input = (label, name, attributes = {}, hint) =>
  labelled(
    label,
    h("input", {
      name,
      required: true,
      autocomplete: "off",
      autocapitalize: "off",
      spellcheck: "false",
      ...attributes,
    }),
    hint,
  );

/**
 * @param {string} label
 * @param {string} name
 * @param {[value: string | number, text: string][]} options
 * @param {string | number} [chosen] The value at first.
 */
export const choice = (label, name, options, chosen) =>
  labelled(
    label,
    h(
      "select",
      { name },
      options.map(([value, text]) => h("option", { value, selected: value === chosen }, text)),
    ),
  );

/**
 * @param {string} label
 * @param {string} name
 * @param {string} text
 * @param {Child} [hint]
 * @param {number} [rows]
 */
export const area = (label, name, text, hint, rows = 6) =>
  labelled(label, Object.assign(h("textarea", { name, rows, spellcheck: "false" }), { value: text }), hint);

/**
 * @param {string} text
 * @param {() => void} select Selects the text where it is shown.
 * @param {string} [kind] Of the button.
 */
export function copyButton(text, select, kind) {
  const copy = async () => {
    select();
    // Pages without TLS have no clipboard.
    if (isSecureContext) await navigator.clipboard.writeText(text);
    else if (!document.execCommand("copy")) return toast("bad", "the browser does not copy; the text is selected");
    fill(control, "Copied");
  };
  const control = button("Copy", copy, kind);
  return control;
}

/**
 * Text to take along.
 * @param {string} label
 * @param {string} value
 */
export function copyable(label, value) {
  const shown = h("input", { value, readonly: true, "aria-label": label });
  shown.onfocus = () => shown.select();
  const copy = copyButton(value, () => shown.select());
  return h("div", { class: "field" }, h("span", {}, label), h("div", { class: "beside" }, shown, copy));
}
