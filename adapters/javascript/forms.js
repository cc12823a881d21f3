// Reads multipart forms. The engine's own reader turns each byte of a file into its decimal digits.

const EMPTY_LINE = new TextEncoder().encode("\r\n\r\n");
const DASH = 45;

/**
 * @param {Uint8Array} bytes
 * @param {Uint8Array} wanted
 * @param {number} from
 */
function find(bytes, wanted, from) {
  for (let at = from; (at = bytes.indexOf(wanted[0], at)) >= 0; at++) {
    if (wanted.every((byte, place) => bytes[at + place] === byte)) return at;
  }
  throw new TypeError("the multipart form is incomplete");
}

/**
 * A parameter of a header, with the three escapes that browsers use in it.
 * @param {string} header
 * @param {string} name
 */
function parameter(header, name) {
  const found = new RegExp(`;\\s*${name}=(?:"([^"]*)"|([^;\\s]*))`, "i").exec(header);
  return (found?.[1] ?? found?.[2])?.replace(/%(0A|0D|22)/g, decodeURIComponent);
}

/**
 * @param {FormData} form
 * @param {string} head
 * @param {Uint8Array<ArrayBuffer>} content
 */
function append(form, head, content) {
  const disposition = /^content-disposition:(.*)$/im.exec(head)?.[1] ?? "";
  const name = parameter(disposition, "name");
  const fileName = parameter(disposition, "filename");
  if (name === undefined) throw new TypeError("a part of the form has no name");
  const type = /^content-type:(.*)$/im.exec(head)?.[1].trim() ?? "text/plain";
  if (fileName === undefined) form.append(name, new TextDecoder().decode(content));
  else form.append(name, new File([content], fileName, { type }));
}

/**
 * @param {Uint8Array<ArrayBuffer>} bytes
 * @param {string} boundary
 */
function parse(bytes, boundary) {
  const delimiter = new TextEncoder().encode(`\r\n--${boundary}`);
  const first = delimiter.subarray(2);
  const form = new FormData();
  let start = find(bytes, first, 0) + first.length;
  while (bytes[start] !== DASH) {
    const headEnd = find(bytes, EMPTY_LINE, start);
    const end = find(bytes, delimiter, headEnd + 2);
    const head = new TextDecoder().decode(bytes.subarray(start, headEnd));
    append(form, head, bytes.slice(headEnd + EMPTY_LINE.length, end));
    start = end + delimiter.length;
  }
  return form;
}

for (const { prototype } of [Request, Response]) {
  const ofEngine = prototype.formData;
  /** @this {Request | Response} */
  prototype.formData = async function () {
    const type = this.headers.get("content-type") ?? "";
    const boundary = /^multipart\/form-data/i.test(type) && parameter(type, "boundary");
    return boundary ? parse(new Uint8Array(await this.arrayBuffer()), boundary) : ofEngine.call(this);
  };
}
