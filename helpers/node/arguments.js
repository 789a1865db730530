// Checks what callers pass. JSON.stringify() and Buffer.from() would turn most mistakes into a wrong record.
"use strict";
const { isAnyArrayBuffer, isUint8Array } = require("node:util").types;

function refuse(name, wanted, value) {
  const type = typeof value === "object" ? (value?.constructor?.name ?? String(value && "Object")) : typeof value;
  throw new TypeError(`idem: ${name} must be ${wanted}, not ${type}`);
}

const isObject = (value) => typeof value === "object" && value !== null;

function schemaOf(options = {}) {
  if (!isObject(options)) refuse("options", "an object", options);
  const { schema = "idem" } = options;
  if (typeof schema !== "string") refuse("schema", "a string", schema);
  if (!/^\w+$/.test(schema)) {
    throw new TypeError(`idem: ${JSON.stringify(schema)} is not a schema name: use letters, digits and underscores`);
  }
  return schema;
}

// Returns the header Idempotency-Claim. req.headers may come from Node or fetch, or be an object whose keys are in
// upper or lower case.
function claimOf(req) {
  if (!isObject(req?.headers)) refuse("req", "a request with headers", req);
  const fields = Symbol.iterator in req.headers ? [...req.headers] : Object.entries(req.headers);
  const claim = fields.find(([name]) => name.toLowerCase() === "idempotency-claim")?.[1] ?? "";
  return typeof claim === "string" ? claim : refuse("the header Idempotency-Claim", "a string", claim);
}

function fieldsOf(headers) {
  const isIterable = isObject(headers) && Symbol.iterator in headers;
  if (!isIterable && (Object.prototype.toString.call(headers) !== "[object Object]")) refuse("headers", "an object or pairs", headers);
  return (isIterable ? [...headers] : Object.entries(headers)).flatMap((field) => {
    if (!Array.isArray(field) || field.length !== 2) refuse("each item of headers", "a pair of name and value", field);
    const [name, values = []] = field;
    if (typeof name !== "string") refuse("the name of a header", "a string", name);
    return [values].flat().map((value) =>
      typeof value === "string" || Number.isFinite(value) ? [name, value] : refuse(`the header ${name}`, "a string or a number", value));
  });
}

function bytesOf(body, encoding) {
  if (typeof body === "string") return Buffer.from(body, encoding);
  if (isAnyArrayBuffer(body)) return Buffer.from(new Uint8Array(body));
  return isUint8Array(body) ? Buffer.from(body) : refuse("body", "a string or a Uint8Array", body);
}

// Returns a response whose bytes the application can no longer change, because the query may wait in a queue.
function withOwnBody(response) {
  if (!isUint8Array(response?.body) && !isAnyArrayBuffer(response?.body)) return response;
  return { status: response.status, headers: response.headers, body: bytesOf(response.body) };
}

// Returns the status, the headers and the body as arguments for Idem's SQL function finish().
function valuesOf(response) {
  if (!isObject(response)) refuse("response", "an object", response);
  const { status, headers = {}, body = "" } = response;
  if (!Number.isInteger(status)) refuse("status", "an integer", status);
  return [status, JSON.stringify(fieldsOf(headers)), Buffer.isBuffer(body) ? body : bytesOf(body)];
}

module.exports = { bytesOf, claimOf, isObject, refuse, schemaOf, valuesOf, withOwnBody };
