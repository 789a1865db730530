// Decides how TLS verifies a PostgreSQL server, by libpq's rules.
"use strict";
const { isIP } = require("node:net");
const { makeContext, makeOptions, getAuthorities, readPem } = require("../tls");
const { findUserFile } = require("./settings");

/** @type {(certificate: import("node:crypto").X509Certificate, host: string) => boolean} */
function isMadeFor(certificate, host) {
  if (!isIP(host)) return Boolean(certificate.checkHost(host, { partialWildcards: false }));
  // A certificate may also list an IP address as a DNS name. The subject is checked only if the certificate lists no IP
  // addresses.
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
  // Anybody can get a certificate from a public authority. So those authorities are trusted only with verify-full,
  // which checks the host name.
  const own = sslrootcert === "system" ? undefined : read("sslrootcert", "root.crt");
  const ca = own ?? (sslmode === "verify-full" ? getAuthorities() : undefined);
  // In every mode, a root certificate is used if there is one.
  const verifies = ca !== undefined;
  if (sslmode === "verify-ca" && !verifies)
    throw new Error("sslmode=verify-ca needs a root certificate: set sslrootcert to its file, or use verify-full");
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
