// A queue of bytes in a temporary file, for an upload that waits for its handler.
//
// The application may save the same upload in the same directory. So the file never takes the directory's last room,
// and shrinks as it is read: the file's last block moves into the place of the block that was taken.
"use strict";
const { randomUUID } = require("node:crypto");
const { closeSync, ftruncateSync, openSync, readSync, statfsSync, unlinkSync, writeSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { join } = require("node:path");

const BLOCK_BYTES = 256 * 1024;
const LEFT_FREE_BYTES = 128 * 1024 * 1024;

/** Closes the file of a body that its handler has stopped reading halfway. */
const abandoned = new FinalizationRegistry(closeSync);

/** Returns the descriptor of a file that has no name any more. */
function openTemporary() {
  const path = join(tmpdir(), `idem-body-${randomUUID()}`);
  const file = openSync(path, "wx+", 0o600);
  try {
    unlinkSync(path);
  } catch (error) {
    closeSync(file);
    throw error;
  }
  return file;
}

function hasRoom() {
  const { blocks, bavail, bsize } = statfsSync(tmpdir());
  // A file system without a limit, such as ramfs, reports no blocks at all.
  return blocks === 0 || bavail * bsize >= LEFT_FREE_BYTES + BLOCK_BYTES;
}

/** @type {(file: number, place: number, block: Buffer) => Buffer} */
function readBlock(file, place, block) {
  if (readSync(file, block, 0, BLOCK_BYTES, place * BLOCK_BYTES) < BLOCK_BYTES)
    throw new Error("idem: the temporary file of a request's body is incomplete");
  return block;
}

/** @type {(file: number, place: number, block: Buffer) => boolean} */
const writeBlock = (file, place, block) => writeSync(file, block, 0, BLOCK_BYTES, place * BLOCK_BYTES) === BLOCK_BYTES;

/** @type {Buffer | undefined} All files share this buffer for a block that moves. */
let moving;

class Spool {
  /** @type {number | undefined} */
  #file;
  #usesFile = true;
  /** @type {number[]} For each place in the file, the number of its block in the order of arrival. */
  #places = [];
  #written = 0;
  #taken = 0;
  /** @type {Buffer[]} The blocks that follow those of the file. */
  #held = [];
  /** @type {Buffer | undefined} The last block, of which #filled bytes are used. */
  #open;
  #filled = 0;

  /** @param {Uint8Array} chunk */
  add(chunk) {
    while (chunk.length > 0) {
      const block = (this.#open ??= Buffer.allocUnsafeSlow(BLOCK_BYTES));
      const part = chunk.subarray(0, BLOCK_BYTES - this.#filled);
      block.set(part, this.#filled);
      chunk = chunk.subarray(part.length);
      this.#filled = (this.#filled + part.length) % BLOCK_BYTES;
      if (this.#filled > 0) continue;
      this.#usesFile &&= this.#append(block);
      if (this.#usesFile) continue;
      this.#held.push(block);
      this.#open = undefined;
    }
  }

  /**
   * Returns false if the block must stay in memory, as with a full or read-only directory.
   * @param {Buffer} block
   */
  #append(block) {
    try {
      if (!hasRoom()) return false;
      if (this.#file === undefined) abandoned.register(this, (this.#file = openTemporary()), this);
      if (!writeBlock(this.#file, this.#places.length, block)) return false;
    } catch {
      return false;
    }
    this.#places.push(this.#written++);
    return true;
  }

  /** Removes and returns the oldest bytes, or undefined if there are none. Bytes that are added later stay in memory. */
  take() {
    this.#usesFile = false;
    if (this.#file !== undefined && this.#taken < this.#written) return this.#takeFromFile(this.#file);
    this.#closeFile();
    if (this.#held.length > 0) return this.#held.shift();
    const rest = this.#filled > 0 ? this.#open?.subarray(0, this.#filled) : undefined;
    this.close();
    return rest;
  }

  /** @param {number} file */
  #takeFromFile(file) {
    const place = this.#places.indexOf(this.#taken++);
    const block = readBlock(file, place, Buffer.allocUnsafeSlow(BLOCK_BYTES));
    if (this.#taken === this.#written) this.#closeFile();
    else this.#free(file, place);
    return block;
  }

  /** @type {(file: number, place: number) => void} */
  #free(file, place) {
    const last = this.#places.length - 1;
    try {
      moving ??= Buffer.allocUnsafeSlow(BLOCK_BYTES);
      if (place < last && !writeBlock(file, place, readBlock(file, last, moving))) return;
      ftruncateSync(file, last * BLOCK_BYTES);
    } catch {
      return; // A full file system that copies on write refuses the move. The last block then stays where it is.
    }
    this.#places[place] = this.#places[last];
    this.#places.pop();
  }

  #closeFile() {
    if (this.#file === undefined) return;
    abandoned.unregister(this);
    closeSync(this.#file);
    this.#file = undefined;
  }

  /** Drops all bytes. */
  close() {
    this.#closeFile();
    this.#usesFile = false;
    this.#held = [];
    this.#open = undefined;
    this.#filled = 0;
  }
}

exports.Spool = Spool;
