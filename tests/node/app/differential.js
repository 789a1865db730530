// The routes that tests/packages/all_hosts.py describes, in Express.
"use strict";
const fs = require("node:fs");
const { finished } = require("node:stream/promises");
const express = require("express");
const { createIdem } = require("idem-middleware");

const config = JSON.parse(process.argv[2]);
const idem = createIdem({ store: config.uri, ...config.options });

function readResponse(name) {
  const data = fs.readFileSync(`${config.files}/${name}`);
  const end = data.indexOf("\n\n");
  const [status, ...lines] = data.toString("latin1", 0, end).split("\n");
  return { status: Number(status), headers: lines.map((line) => line.split(/:(.*)/, 2)), body: data.subarray(end + 2) };
}

function ask() {
  const { status, headers, body } = readResponse("lookup");
  if (status === 0) throw new Error("the lookup has failed");
  return { status, headers: Object.fromEntries(headers), body };
}

async function handle(req, res) {
  await finished(req.resume());
  fs.appendFileSync(`${config.files}/ledger`, "1\n");
  const { status, headers, body } = readResponse("response");
  for (const [name, value] of headers) res.appendHeader(name, value);
  res.status(status).end(body);
}

const FUNCTIONS = {
  ask: { ask },
  cart: { key: (req) => /(?:^|; )cart=([^;]*)/.exec(req.get("Cookie") ?? "")?.[1] },
  scope: { scope: (req) => req.get("Authorization") },
  user: { scope: (req) => req.get("Authorization") && { verified: req.get("Authorization") } },
};

const app = express().disable("x-powered-by");
for (const [path, given] of Object.entries(config.routes)) {
  const options = Object.entries(given).map(([name, value]) => FUNCTIONS[name] ?? { [name]: value });
  app.all(path, idem.guard(Object.assign({}, ...options)), handle);
}
idem.start().then(() => app.listen(config.port, "127.0.0.1", () => console.log("ready")));
