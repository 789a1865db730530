// Checks the settings of a connection, and completes them as libpq does from the user's files.
"use strict";
const { existsSync, readFileSync, statSync } = require("node:fs");
const { userInfo } = require("node:os");
const { join } = require("node:path");

/** @typedef {Record<string, string>} Settings */

const IS_WINDOWS = process.platform === "win32";
const DEFAULT_PORT = "5432";
const TLS_VERSIONS = ["TLSv1.2", "TLSv1.3"];

/** @type {Record<string, { values?: string[], valid?: RegExp }>} The options of libpq that a login honours. */
const OPTIONS = {
  host: { valid: /^[^@]/ },
  port: { valid: /^\d+$/ },
  dbname: {},
  user: {},
  password: {},
  passfile: {},
  options: {},
  application_name: {},
  fallback_application_name: {},
  client_encoding: {},
  keepalives: { valid: /^\d+$/ },
  keepalives_idle: { valid: /^\d+$/ },
  channel_binding: { values: ["disable", "prefer", "require"] },
  gssencmode: { values: ["disable", "prefer"] },
  sslmode: { values: ["disable", "allow", "prefer", "require", "verify-ca", "verify-full"] },
  sslrootcert: {},
  sslcrl: {},
  sslcert: {},
  sslkey: {},
  sslpassword: {},
  ssl_min_protocol_version: { values: TLS_VERSIONS },
  ssl_max_protocol_version: { values: TLS_VERSIONS },
};

function findDefaultHost() {
  if (IS_WINDOWS) return "localhost";
  return process.platform === "linux" ? "/var/run/postgresql" : "/tmp";
}

/** @param {import("../../base/wire").Writer} out */
const describeDriver = (out) =>
  out.bytes(findDefaultHost()).bytes(Object.keys(OPTIONS).join(" ")).bytes("needs the addon");

/** @param {Settings} settings Checks the settings, and adds the defaults. */
function completeSettings(settings) {
  for (const [name, { values, valid }] of Object.entries(OPTIONS)) {
    if (settings[name] && values?.includes(settings[name]) === false)
      throw new Error(`${name} must be one of ${values.join(", ")}`);
    if (settings[name] && valid?.test(settings[name]) === false) throw new Error(`the value of ${name} is invalid`);
  }
  settings.sslmode ||= settings.sslrootcert === "system" ? "verify-full" : "prefer";
  if (settings.sslrootcert === "system" && settings.sslmode !== "verify-full")
    throw new Error("sslrootcert=system needs sslmode=verify-full");
  settings.ssl_min_protocol_version ||= TLS_VERSIONS[0];
  settings.ssl_max_protocol_version ||= TLS_VERSIONS[1];
  settings.port ||= DEFAULT_PORT;
  settings.user ||= userInfo().username;
  settings.dbname ||= settings.user;
}

/** @type {(name: string, unixName?: string) => string} Returns the path of a default file of libpq, if it exists. */
function findUserFile(name, unixName = `.postgresql/${name}`) {
  const home = IS_WINDOWS ? process.env.APPDATA : process.env.HOME;
  const path = home && join(home, IS_WINDOWS ? `postgresql/${name}` : unixName);
  return path && existsSync(path) ? path : "";
}

/** @param {Settings} settings */
function findPassword({ password, passfile, host, port, dbname, user }) {
  const path = passfile || findUserFile("pgpass.conf", ".pgpass");
  if (password || !existsSync(path)) return password;
  const about = statSync(path);
  if (!about.isFile() || (!IS_WINDOWS && about.mode & 0o077))
    throw new Error(`no password supplied: ${path} must be a file that only its owner can read`);
  const wanted = [host === findDefaultHost() ? "localhost" : host, port, dbname, user];
  for (const line of readFileSync(path, "utf8").split(/\r?\n/)) {
    const fields = Array.from(`${line}:`.matchAll(/((?:\\.|[^:])*):/g), (match) => match[1]);
    const texts = fields.map((field) => field.replace(/\\(.)/g, "$1"));
    if (fields.length > 4 && wanted.every((value, i) => fields[i] === "*" || texts[i] === value)) return texts[4];
  }
  return "";
}

module.exports = { completeSettings, describeDriver, findPassword, findUserFile };
