// TLS settings and errors, for both Redis and PostgreSQL.
"use strict";
const { X509Certificate } = require("node:crypto");
const { readFileSync } = require("node:fs");
const { isIP } = require("node:net");
const tls = require("node:tls");

const WRONG_NAME = "certificate hostname mismatch";

/**
 * @type {(option: string, path: string) => Buffer} Throws if the file is not in PEM format, because Node would silently
 *   accept a file without a certificate.
 */
function readPem(option, path) {
  try {
    const text = readFileSync(path);
    if (!text.includes("-----BEGIN ")) throw new Error("it is not in PEM format");
    return text;
  } catch (/** @type {any} */ error) {
    throw new Error(`cannot use ${option}=${path}: ${error.message.split(",")[0]}`, { cause: error });
  }
}

/**
 * The certificate authorities that the application trusts. They are passed in, because this worker thread has neither
 * the application's flags nor its settings of node:tls.
 */
let authorities = "";

/** @param {string} text */
const setAuthorities = (text) => void (authorities = text);
const getAuthorities = () => authorities;

/** @param {tls.SecureContextOptions} options */
function makeContext(options) {
  try {
    // If "ca" is empty, pass []. Otherwise Node would trust this thread's default certificate authorities.
    return tls.createSecureContext({ minVersion: "TLSv1.2", ...options, ca: options.ca || [] });
  } catch (/** @type {any} */ error) {
    throw new Error(`cannot use the certificate, key or settings for TLS: ${error.reason ?? error.message}`, {
      cause: error,
    });
  }
}

/**
 * Returns options for tls.connect(). They configure verification explicitly, so NODE_TLS_REJECT_UNAUTHORIZED has no
 * effect.
 * @param {object} security
 * @param {tls.SecureContext} security.context
 * @param {boolean} security.verifies Whether the certificate must be from a trusted authority, and pass hasName().
 * @param {(certificate: X509Certificate) => boolean} security.hasName
 * @param {string} security.sentName
 * @returns {tls.ConnectionOptions}
 */
function makeOptions({ context, verifies, hasName, sentName }) {
  return {
    secureContext: context,
    rejectUnauthorized: verifies,
    // An address may not be sent as the server's name: RFC 6066, section 3.
    servername: !sentName || isIP(sentName) ? undefined : sentName,
    checkServerIdentity: (_host, { raw }) => (hasName(new X509Certificate(raw)) ? undefined : new Error(WRONG_NAME)),
  };
}

/** @param {any} error */
function classifyDistrust({ code, message }) {
  if (message === WRONG_NAME) return "wrong-name";
  return /SELF_SIGNED|UNABLE_TO/.test(code) ? "unknown-authority" : "untrusted";
}

/**
 * Converts an error to the code and the message that wasm/engine.h calls a "fault".
 * @type {(error: any, socket?: import("node:net").Socket) => { code: string, words: string }}
 */
function describeFault(error, socket) {
  const words = error.reason ? `TLS: ${error.reason}` : error.message.replace(/; if the root CA.*/, "");
  // Check that authorizationError is this very error. A socket that does not verify certificates also sets that
  // property, but stays open.
  const distrust = Reflect.get(socket ?? {}, "authorizationError");
  const isDistrust = distrust && distrust === (error.code || error.message);
  return { code: isDistrust ? classifyDistrust(error) : String(error.code ?? ""), words };
}

module.exports = { describeFault, makeContext, makeOptions, getAuthorities, readPem, setAuthorities };
