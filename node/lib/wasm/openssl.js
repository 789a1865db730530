// Implements wasm/include/openssl/ with node:crypto.
"use strict";
const crypto = require("node:crypto");

const RANDOM_POOL_BYTES = 4096;
const KEY_BYTES = 32;
const NONCE_BYTES = 12;
const SET_TAG = 1;
const SAME_DIRECTION = -1;

/** @type {(heap: import("./heap").Heap) => import("./heap").Imports} */
function importOpenssl(heap) {
  const hashes = new Map();
  let pool = Buffer.alloc(0);

  /** @type {(bytes: Uint8Array, address: number, lengthAddress?: number) => 1} */
  function put(bytes, address, lengthAddress = 0) {
    heap.bytes.set(bytes, address);
    heap.writeWord(lengthAddress, bytes.length);
    return 1;
  }

  return {
    context_new: () => heap.addHandle({}),
    context_free: (context) => heap.removeHandle(context),
    CRYPTO_memcmp: (a, b, length) => !crypto.timingSafeEqual(heap.view(a, length), heap.view(b, length)),
    OPENSSL_hexchar2int: (digit) => "0123456789abcdef".indexOf(String.fromCharCode(digit).toLowerCase()),

    RAND_bytes(address, length) {
      if (pool.length < length) pool = crypto.randomBytes(Math.max(length, RANDOM_POOL_BYTES));
      const bytes = pool.subarray(0, length);
      pool = pool.subarray(length);
      return put(bytes, address);
    },

    hash_begin: (context) => hashes.set(context, crypto.createHash("sha256")),
    hash_add: (context, address, length) => hashes.get(context).update(heap.view(address, length)),
    hash_end(context, out) {
      put(hashes.get(context).digest(), out);
      hashes.delete(context);
    },
    SHA256(address, length, out) {
      // hash() came with Node 20.12. A string costs it less than a Buffer.
      if (crypto.hash) heap.bytes.write(crypto.hash("sha256", heap.view(address, length), "binary"), out, "binary");
      else put(crypto.createHash("sha256").update(heap.view(address, length)).digest(), out);
      return out;
    },
    EVP_Digest: (address, length, out, outLength, algorithm) =>
      put(crypto.createHash(heap.readText(algorithm)).update(heap.view(address, length)).digest(), out, outLength),

    HMAC(algorithm, key, keyLength, address, length, out, outLength) {
      const hmac = crypto.createHmac(heap.readText(algorithm), heap.view(key, keyLength));
      put(hmac.update(heap.view(address, length)).digest(), out, outLength);
      return out;
    },
    EVP_MAC_CTX_set_params(context, params) {
      heap.get(context).algorithm = heap.readText(heap.readWord(params));
      return 1;
    },
    EVP_MAC_init(context, key, length) {
      heap.get(context).hmac = crypto.createHmac(heap.get(context).algorithm, heap.view(key, length));
      return 1;
    },
    EVP_MAC_update(context, address, length) {
      heap.get(context).hmac.update(heap.view(address, length));
      return 1;
    },
    EVP_MAC_final: (context, out, outLength) => put(heap.get(context).hmac.digest(), out, outLength),

    EVP_CipherInit_ex2(handle, algorithm, key, nonce, encrypts) {
      const context = heap.get(handle);
      if (encrypts !== SAME_DIRECTION) context.create = encrypts ? crypto.createCipheriv : crypto.createDecipheriv;
      if (algorithm) context.algorithm = heap.readText(algorithm);
      if (key) context.key = crypto.createSecretKey(heap.view(key, KEY_BYTES));
      if (nonce) context.cipher = context.create(context.algorithm, context.key, heap.view(nonce, NONCE_BYTES));
      return 1;
    },
    EVP_CipherUpdate(context, out, outLength, address, length) {
      const { cipher } = heap.get(context);
      if (out) return put(cipher.update(heap.view(address, length)), out, outLength);
      cipher.setAAD(heap.view(address, length));
      return 1;
    },
    EVP_CipherFinal_ex(context, out, outLength) {
      try {
        return put(heap.get(context).cipher.final(), out, outLength);
      } catch {
        return 0; // The tag is wrong.
      }
    },
    EVP_CIPHER_CTX_ctrl(context, command, length, tag) {
      const { cipher } = heap.get(context);
      if (command === SET_TAG) cipher.setAuthTag(heap.view(tag, length));
      else heap.view(tag, length).set(cipher.getAuthTag());
      return 1;
    },

    EVP_EncodeBlock(out, address, length) {
      const text = heap.view(address, length).toString("base64");
      heap.writeText(out, text.length + 1, text);
      return text.length;
    },
    EVP_DecodeUpdate(_context, out, outLength, address, length) {
      const text = heap.view(address, length).toString();
      const bytes = Buffer.from(text, "base64");
      return bytes.toString("base64") === text ? put(bytes, out, outLength) : -1;
    },
  };
}

module.exports = { importOpenssl };
