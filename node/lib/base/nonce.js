// Finds a Content-Security-Policy whose nonce a body repeats. A replay of that body needs that policy, or the browser
// blocks its scripts, although middleware makes a new policy for each request.
"use strict";

const POLICIES = ["content-security-policy", "content-security-policy-report-only"];

/**
 * @param {string} policy
 * @param {import("./wire").Bytes | undefined} body
 * @param {boolean} isEncoded A compressed body is not searched, and counts as repeating each nonce.
 */
function repeatsNonce(policy, body, isEncoded) {
  if (!body?.length) return false;
  const text = typeof body === "string" ? body : Buffer.from(body.buffer, body.byteOffset, body.length);
  // Look only for a nonce's letters and digits, because templates escape the other characters of base64.
  const isRepeated = (/** @type {string} */ nonce) => nonce.split(/[^a-z\d]/i).every((part) => text.includes(part));
  return policy.matchAll(/'nonce-([^']+)'/gi).some(([, nonce]) => isEncoded || isRepeated(nonce));
}

/** @type {(reply: import("./wire").Reply) => [name: string, value: string][]} Lists the policies that its body needs. */
function listNeededPolicies({ fields, body }) {
  /** @type {[string, string][]} */
  const lines = [];
  for (let i = 0; i < fields.length; i += 2) lines.push([fields[i].toLowerCase(), fields[i + 1]]);
  const isEncoded = lines.some(([name]) => name === "content-encoding");
  return POLICIES.flatMap((policy) => {
    const named = lines.filter(([name]) => name === policy);
    return repeatsNonce(named.join(), body, isEncoded) ? named : [];
  });
}

module.exports = { POLICIES, listNeededPolicies, repeatsNonce };
