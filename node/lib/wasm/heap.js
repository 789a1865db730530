// An instance's memory, with the handles by which C refers to objects of JavaScript.
"use strict";

/** @typedef {Record<string, (...numbers: number[]) => unknown>} Imports In C, undefined becomes 0 and true 1. */

class Heap {
  /** @type {any} The instance's exports. */
  exports;
  #bytes = Buffer.alloc(0);
  /** @type {any[]} Handle 0 is NULL. */
  #objects = [undefined];
  /** @type {number[]} */
  #freeHandles = [];

  /** The whole memory. This and all views become empty when an allocation makes it grow. */
  get bytes() {
    if (this.#bytes.length === 0) this.#bytes = Buffer.from(this.exports.memory.buffer);
    return this.#bytes;
  }

  /** @type {(address: number, length: number) => Buffer} */
  view(address, length) {
    return this.bytes.subarray(address, address + length);
  }

  /** @param {number} address NULL reads as an empty text. */
  readText(address) {
    return address === 0 ? "" : this.bytes.toString("utf8", address, this.bytes.indexOf(0, address));
  }

  /** @type {(address: number, capacity: number, text: string) => void} Cuts the text to fit with its NUL. */
  writeText(address, capacity, text) {
    if (capacity > 0) this.bytes[address + this.bytes.write(text, address, capacity - 1)] = 0;
  }

  /** @type {(address: number, index?: number) => number} Reads an int, a size or a pointer. */
  readWord(address, index = 0) {
    return this.bytes.readInt32LE(address + 4 * index);
  }

  /** @type {(address: number, value: number) => void} Does nothing for NULL. */
  writeWord(address, value) {
    if (address !== 0) this.bytes.writeInt32LE(value, address);
  }

  /** @type {(value: Uint8Array | string) => number} Returns a copy with a NUL after it, which must be freed. */
  copyIn(value) {
    const bytes = typeof value === "string" ? Buffer.from(value) : value;
    const address = this.exports.malloc(bytes.length + 1);
    if (address === 0) throw new RangeError("the WebAssembly engine is out of memory");
    this.bytes.set(bytes, address);
    this.bytes[address + bytes.length] = 0;
    return address;
  }

  /** @param {number} address */
  free(address) {
    this.exports.free(address);
  }

  /** @type {(pointer: number, ...numbers: number[]) => void} Calls a function of C. */
  call(pointer, ...numbers) {
    this.exports.__indirect_function_table.get(pointer)(...numbers);
  }

  /** @param {object} object */
  addHandle(object) {
    const handle = this.#freeHandles.pop() ?? this.#objects.length;
    this.#objects[handle] = object;
    return handle;
  }

  /** @param {number} handle */
  get = (handle) => this.#objects[handle];

  /** @param {number} handle Its object is returned. */
  removeHandle(handle) {
    const object = this.#objects[handle];
    if (object) {
      this.#objects[handle] = undefined;
      this.#freeHandles.push(handle);
    }
    return object;
  }
}

module.exports = { Heap };
