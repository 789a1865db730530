// Reads the settings of a connection as libpq does: from the URI, the environment and the user's files.
"use strict";
const { existsSync, readFileSync, statSync } = require("node:fs");
const { userInfo } = require("node:os");
const { join } = require("node:path");

/** @typedef {Record<string, string>} Settings */

const IS_WINDOWS = process.platform === "win32";
const DEFAULT_PORT = "5432";
const TLS_VERSIONS = ["TLSv1.2", "TLSv1.3"];

/** @type {Record<string, { variable?: string, otherwise?: string, values?: string[], valid?: RegExp }>} */
const OPTIONS = {
  // connect.c gives a wrong value to read the settings without connecting, so this one is checked first.
  target_session_attrs: { variable: "PGTARGETSESSIONATTRS", values: ["any", "read-write", "primary"] },
  host: { variable: "PGHOST", valid: /^[^,@][^,]*$/ },
  hostaddr: { variable: "PGHOSTADDR", valid: /^[\da-f.:]+$/i },
  port: { variable: "PGPORT", otherwise: DEFAULT_PORT, valid: /^\d+$/ },
  dbname: { variable: "PGDATABASE" },
  user: { variable: "PGUSER" },
  password: { variable: "PGPASSWORD" },
  passfile: { variable: "PGPASSFILE" },
  options: { variable: "PGOPTIONS" },
  application_name: { variable: "PGAPPNAME" },
  fallback_application_name: {},
  client_encoding: {},
  connect_timeout: {},
  keepalives: { valid: /^\d+$/ },
  keepalives_idle: { valid: /^\d+$/ },
  channel_binding: { variable: "PGCHANNELBINDING", values: ["disable", "prefer", "require"] },
  gssencmode: { variable: "PGGSSENCMODE", values: ["disable", "prefer"] },
  sslmode: { variable: "PGSSLMODE", values: ["disable", "allow", "prefer", "require", "verify-ca", "verify-full"] },
  sslrootcert: { variable: "PGSSLROOTCERT" },
  sslcrl: { variable: "PGSSLCRL" },
  sslcert: { variable: "PGSSLCERT" },
  sslkey: { variable: "PGSSLKEY" },
  sslpassword: {},
  ssl_min_protocol_version: { variable: "PGSSLMINPROTOCOLVERSION", otherwise: "TLSv1.2", values: TLS_VERSIONS },
  ssl_max_protocol_version: { variable: "PGSSLMAXPROTOCOLVERSION", otherwise: "TLSv1.3", values: TLS_VERSIONS },
};

// The other options of libpq 15, which is the oldest that the addon takes.
const ADDON_OPTIONS = [
  "gsslib",
  "keepalives_count",
  "keepalives_interval",
  "krbsrvname",
  "requirepeer",
  "requiressl",
  "service",
  "sslcompression",
  "sslcrldir",
  "sslsni",
  "tcp_user_timeout",
];

// To ignore one of these could mean another server, or fewer checks of it.
const REFUSED_VARIABLES = [
  "PGSERVICE",
  "PGREQUIREAUTH",
  "PGREQUIREPEER",
  "PGREQUIRESSL",
  "PGSSLCERTMODE",
  "PGSSLCRLDIR",
  "PGSSLNEGOTIATION",
  "PGSSLSNI",
];

/** @param {string} text */
function decode(text) {
  if (text.includes("%00")) throw new URIError("invalid percent-encoding");
  return decodeURIComponent(text);
}

/** @type {(uri: string) => Settings} uri.c decides which of its errors may be shown. */
function parseUri(uri) {
  const [, user, password, hosts = "", dbname, query] =
    /^\w+:\/\/(?:([^:@/]*)(?::([^@/]*))?@)?([^/?]*)(?:\/([^?]*))?(?:\?(.*))?$/s.exec(uri) ?? [];
  const addresses = hosts.split(",").map((address) => {
    const match = /^(?:\[([^\]]+)\]|([^:[]*))(?::(.*))?$/s.exec(address);
    if (!match) throw new URIError("invalid host");
    return { host: match[1] ?? match[2], port: match[3] };
  });
  const host = addresses.map((address) => address.host).join();
  const port = addresses.map((address) => address.port).join();

  /** @type {Settings} */
  const settings = {};
  for (const [name, value] of Object.entries({ user, password, host, port, dbname }))
    if (value) settings[name] = decode(value);
  for (const pair of query ? query.split("&") : []) {
    const [name, value, extra] = (pair === "ssl=true" ? "sslmode=require" : pair).split("=").map(decode);
    if (value === undefined) throw new URIError("missing key/value separator");
    if (extra !== undefined) throw new URIError(`extra key/value separator "=" in URI query parameter: "${name}"`);
    if (ADDON_OPTIONS.includes(name)) throw new URIError(`invalid URI query parameter: "${name}" needs the addon`);
    if (!Object.hasOwn(OPTIONS, name)) throw new URIError(`invalid URI query parameter: "${name}"`);
    settings[name] = value;
  }
  return settings;
}

function findDefaultHost() {
  if (IS_WINDOWS) return "localhost";
  return process.platform === "linux" ? "/var/run/postgresql" : "/tmp";
}

/** @type {(pairs: [string, string][]) => Settings} Later ones win, unless they are empty. "dbname" is the URI. */
function gatherSettings(pairs) {
  /** @type {Settings} */
  const settings = {};
  for (const [name, value] of pairs)
    if (value) Object.assign(settings, name === "dbname" ? parseUri(value) : { [name]: value });
  for (const [name, { variable, otherwise = "" }] of Object.entries(OPTIONS))
    settings[name] ||= (variable && process.env[variable]) || otherwise;
  settings.host ||= settings.hostaddr || findDefaultHost();
  settings.sslmode ||= settings.sslrootcert === "system" ? "verify-full" : "prefer";
  return settings;
}

/** @param {Settings} settings Of one host. It checks them, and adds the default role and database. */
function completeSettings(settings) {
  for (const [name, { values, valid }] of Object.entries(OPTIONS)) {
    if (settings[name] && values?.includes(settings[name]) === false)
      throw new Error(`${name} must be one of ${values.join(", ")}`);
    if (settings[name] && valid?.test(settings[name]) === false) throw new Error(`the value of ${name} is invalid`);
  }
  for (const name of REFUSED_VARIABLES)
    if (process.env[name]) throw new Error(`the variable ${name} needs the addon: unset it`);
  if (settings.sslrootcert === "system" && settings.sslmode !== "verify-full")
    throw new Error("sslrootcert=system needs sslmode=verify-full");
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

module.exports = { OPTIONS, completeSettings, findPassword, findUserFile, gatherSettings, parseUri };
