// Implements wasm/include/jansson.h.
"use strict";
const { isUtf8 } = require("node:buffer");

const ALLOW_NUL = 1;
const ERROR = { TEXT_AT: 8, TEXT_BYTES: 160 };

/** @typedef {import("./heap").Heap} Heap */

/** A json_t. Arrays and objects hold a reference to each of their members. */
class Json {
  references = 1;
  #heap;
  #text = 0;

  /**
   * @param {Heap} heap
   * @param {any} value A primitive, or an array or object of Json.
   */
  constructor(heap, value) {
    this.#heap = heap;
    this.value = value;
    this.handle = heap.addHandle(this);
  }

  /** The address of a string's text, or NULL. */
  get text() {
    return typeof this.value === "string" ? (this.#text ||= this.#heap.copyIn(this.value)) : 0;
  }

  release() {
    if (--this.references > 0) return;
    if (typeof this.value === "object") for (const member of Object.values(this.value ?? {})) member.release();
    this.#heap.free(this.#text);
    this.#heap.removeHandle(this.handle);
  }

  toJSON() {
    return this.value;
  }
}

/** @type {(heap: Heap, value: unknown) => Json} */
function wrap(heap, value) {
  if (typeof value !== "object" || value === null) return new Json(heap, value);
  const members = Array.isArray(value) ? [] : Object.create(null);
  for (const [name, member] of Object.entries(value)) members[name] = wrap(heap, member);
  return new Json(heap, members);
}

/** @type {(address: number) => (size?: number) => number} Yields the addresses of variadic arguments. */
function walkArguments(address) {
  return (size = 4) => {
    address = Math.ceil(address / size) * size + size;
    return address - size;
  };
}

/** @type {(heap: Heap, format: string, list: number) => number} */
function pack(heap, format, list) {
  const tokens = format.match(/[^\s:,][?*+]?/g) ?? [];
  const next = walkArguments(list);
  const nextWord = () => heap.readWord(next());
  let isWhole = true;

  /** @type {(type: string, mark: string) => Json | undefined} */
  function readValue(type, mark) {
    if (type === "{" || type === "[") return readMembers(type === "[" ? [] : {});
    if (type === "I") return wrap(heap, Number(heap.bytes.readBigInt64LE(next(8))));
    if (type === "f") return wrap(heap, heap.bytes.readDoubleLE(next(8)));
    const word = nextWord();
    if (type === "i") return wrap(heap, word);
    if (type === "b") return wrap(heap, word !== 0);
    if (!"soO".includes(type)) throw new Error(`json_pack() lacks the format ${type}`);
    if (word === 0) return mark === "?" ? wrap(heap, null) : undefined;
    if (type === "s") return wrap(heap, heap.readText(word) + (mark === "+" ? heap.readText(nextWord()) : ""));
    if (type === "O") heap.get(word).references++;
    return heap.get(word);
  }

  function readToken() {
    const [type, mark] = tokens.shift() ?? "";
    const json = readValue(type, mark);
    if (!json && mark !== "*") isWhole = false;
    return json;
  }

  function readName() {
    tokens.shift();
    return heap.readText(nextWord());
  }

  /** @param {any} members */
  function readMembers(members) {
    while (tokens[0] !== "}" && tokens[0] !== "]") {
      const name = Array.isArray(members) ? members.length : readName();
      const member = readToken();
      if (member) members[name] = member;
    }
    tokens.shift();
    return new Json(heap, members);
  }

  const json = readToken();
  if (json && isWhole) return json.handle;
  json?.release();
  return 0;
}

/** @type {(heap: Heap, object: Json, format: string, list: number) => string} Takes a flat object. Returns its fault. */
function unpack(heap, object, format, list) {
  const next = walkArguments(list);
  const nextWord = () => heap.readWord(next());
  const left = new Map(Object.entries(object.value));
  for (const [, mark, type, hasLength] of format.matchAll(/s([:?])(.)(%?)/g)) {
    const [name, out, outLength] = [heap.readText(nextWord()), nextWord(), hasLength ? nextWord() : 0];
    const member = left.get(name);
    if (!left.delete(name) && mark === "?") continue;
    const value = member?.value;
    if (type === "o" && member) heap.writeWord(out, member.handle);
    else if (type === "s" && typeof value === "string") heap.writeWord(out, member.text);
    else if (type === "b" && typeof value === "boolean") heap.writeWord(out, Number(value));
    else if (type === "I" && Number.isSafeInteger(value)) heap.bytes.writeBigInt64LE(BigInt(value), out);
    else return `"${name}" is missing or has the wrong type`;
    if (hasLength) heap.writeWord(outLength, Buffer.byteLength(value));
  }
  return left.size > 0 ? `Unknown members: ${[...left.keys()].join(", ")}` : "";
}

/** @type {(text: string, allowsNul: boolean) => unknown} Refuses the strings that jansson does. */
function parse(text, allowsNul) {
  return JSON.parse(text, (_name, value) => {
    if (typeof value === "string" && (/\p{Cs}/u.test(value) || (!allowsNul && value.includes("\0"))))
      throw new SyntaxError("invalid string");
    return value;
  });
}

/** @type {(heap: Heap) => import("./heap").Imports} */
function importJansson(heap) {
  /** @param {number} handle */
  const valueOf = (handle) => heap.get(handle)?.value;
  /** @type {(handle: number) => Json[]} */
  const elementsOf = (handle) => (Array.isArray(valueOf(handle)) ? valueOf(handle) : []);

  /** @type {(address: number, length: number) => number} */
  function makeString(address, length) {
    const bytes = heap.view(address, length);
    return address !== 0 && isUtf8(bytes) ? wrap(heap, bytes.toString()).handle : 0;
  }

  /** @type {(container: number, name: string | number, member: number) => number} Takes the member's reference. */
  function setMember(container, name, member) {
    if (container === 0 || member === 0) {
      heap.get(member)?.release();
      return -1;
    }
    valueOf(container)[name]?.release();
    valueOf(container)[name] = heap.get(member);
    return 0;
  }

  return {
    json_string: (address) => makeString(address, heap.bytes.indexOf(0, address) - address),
    json_stringn: makeString,
    json_string_value: (string) => heap.get(string)?.text,
    json_string_length: (string) => (typeof valueOf(string) === "string" ? Buffer.byteLength(valueOf(string)) : 0),
    json_integer: (value) => wrap(heap, Number(value)).handle,

    json_object: () => wrap(heap, {}).handle,
    json_object_get: (object, name) => valueOf(object)?.[heap.readText(name)]?.handle,
    json_object_set_new: (object, name, member) => setMember(object, heap.readText(name), member),

    json_array: () => wrap(heap, []).handle,
    json_is_array: (json) => Array.isArray(valueOf(json)),
    json_array_size: (array) => elementsOf(array).length,
    json_array_get: (array, index) => elementsOf(array)[index]?.handle,
    json_array_append_new: (array, member) => setMember(array, elementsOf(array).length, member),
    json_array_append(array, member) {
      if (member !== 0) heap.get(member).references++;
      return setMember(array, elementsOf(array).length, member);
    },
    json_array_clear(array) {
      for (const member of elementsOf(array).splice(0)) member.release();
      return 0;
    },

    json_pack: (format, list) => pack(heap, heap.readText(format), list),
    json_unpack_ex(object, error, _flags, format, list) {
      const fault = unpack(heap, heap.get(object), heap.readText(format), list);
      heap.writeText(error + ERROR.TEXT_AT, ERROR.TEXT_BYTES, fault);
      return fault ? -1 : 0;
    },
    json_loadb(address, length, flags, error) {
      try {
        return wrap(heap, parse(heap.view(address, length).toString(), flags === ALLOW_NUL)).handle;
      } catch {
        heap.view(error, ERROR.TEXT_AT + ERROR.TEXT_BYTES).fill(0);
        return 0;
      }
    },
    json_dumpb(json, address, capacity) {
      const text = Buffer.from(JSON.stringify(valueOf(json)));
      text.copy(heap.view(address, capacity));
      return text.length;
    },
    json_dumps: (json) => json && heap.copyIn(JSON.stringify(valueOf(json))),
    json_decref: (json) => heap.get(json)?.release(),
  };
}

module.exports = { importJansson };
