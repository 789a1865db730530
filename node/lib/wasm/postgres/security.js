// Decides what TLS checks of a server, by libpq's rules.
"use strict";
const { isIP } = require("node:net");
const { makeContext, makeOptions, readDefaultAuthorities, readPem } = require("../tls");
const { findUserFile } = require("./settings");

/** @type {(certificate: import("node:crypto").X509Certificate, host: string) => boolean} */
function isMadeFor(certificate, host) {
  if (!isIP(host)) return Boolean(certificate.checkHost(host, { partialWildcards: false }));
  // An address may also be written as a name. The subject counts only if the certificate lists no addresses.
  const subject = certificate.subjectAltName?.includes("IP Address:") ? "never" : "always";
  return Boolean(certificate.checkIP(host) ?? certificate.checkHost(host, { subject, wildcards: false }));
}

/** @type {(settings: import("./settings").Settings) => import("node:tls").ConnectionOptions} */
function loadSecurity(settings) {
  /** @type {(option: string, defaultName: string) => Buffer | undefined} */
  function read(option, defaultName) {
    const path = settings[option] || findUserFile(defaultName);
    return path ? readPem(option, path) : undefined;
  }

  const { host, sslmode, sslrootcert } = settings;
  const ca = sslrootcert === "system" ? readDefaultAuthorities() : read("sslrootcert", "root.crt");
  // In every mode, a root certificate is used if there is one.
  const verifies = sslrootcert === "system" || ca !== undefined;
  if (sslmode.startsWith("verify-") && !verifies)
    throw new Error(
      `sslmode=${sslmode} needs a root certificate: set sslrootcert to its file, or to "system", for which the addon needs libpq 16`,
    );
  const cert = read("sslcert", "postgresql.crt");
  const context = makeContext({
    ca,
    cert,
    key: cert && read("sslkey", "postgresql.key"),
    passphrase: settings.sslpassword,
    crl:
      read("sslcrl", "root.crl")
        ?.toString()
        .match(/-----BEGIN .*?-----END .*?-----/gs) ?? undefined,
    minVersion: /** @type {any} */ (settings.ssl_min_protocol_version),
    maxVersion: /** @type {any} */ (settings.ssl_max_protocol_version),
  });
  return makeOptions({
    context,
    verifies,
    sentName: host,
    hasName: (certificate) => sslmode !== "verify-full" || isMadeFor(certificate, host),
  });
}

module.exports = { loadSecurity };
