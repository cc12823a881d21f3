// Making and changing elements. All text reaches the page through here, and only ever as text.

/** Characters that show nothing or turn what follows. Joiners stay: scripts and emoji need them. */
const HIDDEN = /(?![\u200c\u200d])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

/**
 * The text with each hidden character spelled out.
 * @param {string} text
 * @param {boolean} [keepsLines] Whether line ends and tabs stay.
 */
export function visible(text, keepsLines = false) {
  return (keepsLines ? text.replaceAll("\r\n", "\n") : text).replace(HIDDEN, (hidden) => {
    if (keepsLines && "\n\t".includes(hidden)) return hidden;
    return `‹U+${(hidden.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0")}›`;
  });
}

/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: any) => unknown) | Record<string, string>>} Attributes */

/**
 * @param {Child} child
 * @param {boolean} keepsLines
 * @returns {Node[]}
 */
function nodes(child, keepsLines) {
  if (Array.isArray(child)) return child.flatMap((it) => nodes(it, keepsLines));
  if (child === null || child === undefined || child === false) return [];
  return [child instanceof Node ? child : new Text(visible(String(child), keepsLines))];
}

/**
 * @template {HTMLElement | SVGElement} E
 * @param {E} element
 * @param {Attributes} attributes
 * @param {Child[]} children
 */
function dress(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (value === null || value === undefined || value === false) continue;
    if (typeof value === "function") Object.assign(element, { [name]: value });
    else if (typeof value === "object") Object.assign(element.style, value);
    else element.setAttribute(name, value === true ? "" : visible(String(value)));
  }
  return fill(element, children);
}

/**
 * An element. A function among the attributes is a handler, an object a style.
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag
 * @param {Attributes} [attributes]
 * @param {Child[]} children
 */
export function h(tag, attributes = {}, ...children) {
  return dress(document.createElement(tag), attributes, children);
}

/**
 * @template {keyof SVGElementTagNameMap} T
 * @param {T} tag
 * @param {Attributes} [attributes]
 * @param {Child[]} children
 */
export function svg(tag, attributes = {}, ...children) {
  return dress(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

/**
 * Replaces an element's children.
 * @template {Element} E
 * @param {E} element
 * @param {Child[]} children
 */
export function fill(element, ...children) {
  element.replaceChildren();
  for (const node of nodes(children, element.localName === "pre")) element.append(node);
  return element;
}

/**
 * The same, but what is there stays where it can, and with it focus, selection and scrolling.
 * Of handlers, only `onclick` is carried over.
 * @param {Element} element
 * @param {Child[]} children
 */
export function update(element, ...children) {
  const wanted = nodes(children, element.localName === "pre");
  const present = [...element.childNodes];
  for (const surplus of present.slice(wanted.length)) surplus.remove();
  wanted.forEach((next, place) => {
    const old = present[place];
    if (!old) element.append(next);
    else if (old.nodeName !== next.nodeName) old.replaceWith(next);
    else if (isStyled(old) && isStyled(next)) patch(old, next);
    else if (old.nodeValue !== next.nodeValue) old.nodeValue = next.nodeValue;
  });
}

/** @param {Node} node */
function isStyled(node) {
  return node instanceof HTMLElement || node instanceof SVGElement;
}

/**
 * @param {HTMLElement | SVGElement} old
 * @param {HTMLElement | SVGElement} next
 */
function patch(old, next) {
  for (const name of new Set([...old.getAttributeNames(), ...next.getAttributeNames()])) {
    const value = next.getAttribute(name);
    if (name === "open" || value === old.getAttribute(name)) continue;
    if (value === null) old.removeAttribute(name);
    // The page's policy forbids the attribute, and allows the property.
    else if (name === "style") old.style.cssText = value;
    else old.setAttribute(name, value);
  }
  old.onclick = next.onclick;
  update(old, [...next.childNodes]);
}

/**
 * The address of a view.
 * @param {string} view
 * @param {Record<string, string | number | null | undefined>} [query]
 */
export function href(view, query = {}) {
  const given = Object.entries(query).filter(([, value]) => value || value === 0);
  const text = new URLSearchParams(given.map(([name, value]) => [name, String(value)])).toString();
  return `#/${view}${text && "?"}${text}`;
}
