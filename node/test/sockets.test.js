// The sockets of the WebAssembly. tests/node/test_wasm_logins.py tries their TLS with real servers.
"use strict";
const assert = require("node:assert/strict");
const dns = require("node:dns");
const { EventEmitter } = require("node:events");
const net = require("node:net");
const { test } = require("node:test");
const tls = require("node:tls");
const { Writer } = require("../lib/base/wire");
const { IN, OUT } = require("../lib/wasm/messages");
const { Sockets } = require("../lib/wasm/sockets");
require("./warnings");

/** Its writes last until the test ends them. */
class SlowSocket extends EventEmitter {
  writes = [];
  writable = true;
  remoteAddress = "127.0.0.1";

  constructor(options) {
    super();
    this.options = options;
  }

  get writableLength() {
    return this.writes.reduce((sum, { bytes }) => sum + bytes.length, 0);
  }

  write(bytes, callback) {
    this.writes.push({ bytes, callback });
  }

  endWrite(error) {
    const { bytes, callback } = this.writes.shift();
    callback(error);
    return bytes;
  }

  destroy() {
    this.writable = false;
  }
}

const write = () => new Writer(64);
const encode = (...texts) => String(texts.reduce((out, text) => out.bytes(text), write()).written);

/** Connects number 1 over TCP and number 2 to a path. `told` collects what the engine would get. */
function connect(t) {
  const [made, told] = [[], []];
  for (const module of [net, tls]) {
    t.mock.method(module, "connect", (options) => {
      made.push(new SlowSocket(options));
      return made.at(-1);
    });
  }
  const sockets = new Sockets((type, number, writeRest) => {
    const out = write();
    writeRest?.(out);
    told.push([type, number, String(out.written)]);
  });
  const obey = (type, number, rest = write()) => sockets.obey(type, number, rest.written);
  obey(OUT.CONNECT, 1, write().bytes("127.0.0.1").number(6379));
  obey(OUT.CONNECT, 2, write().bytes("/none/redis").number(0));
  return { sockets, made, told, obey, send: (number, text) => obey(OUT.SEND, number, write().raw(text)) };
}

test("a write that has not ended keeps its bytes during the next one", (t) => {
  const { made, send } = connect(t);
  send(1, "the first");
  made[0].endWrite();
  send(1, "alice");
  send(2, "bob");
  assert.deepEqual(made.map((socket) => String(socket.endWrite())), ["alice", "bob"]);
});

test("a write keeps its bytes when the engine reuses its memory", (t) => {
  const { sockets, made } = connect(t);
  const memory = Buffer.from("alice");
  sockets.obey(OUT.SEND, 1, memory);
  memory.fill(0);
  assert.equal(String(made[0].endWrite()), "alice");
});

test("a buffer is used again, unless it is too small, is huge, or its write has failed", (t) => {
  for (const [size, error, isReused] of [[2e5, null, true], [1e4, null, false], [5e6, null, false], [2e5, new Error("lost"), false]]) {
    const { made, send } = connect(t);
    send(1, Buffer.alloc(size));
    const first = made[0].endWrite(error);
    send(1, Buffer.alloc(1e5));
    const second = made[0].endWrite();
    assert.deepEqual([second.length, second.buffer === first.buffer], [1e5, isReused]);
  }
});

test("the engine learns once that a socket is full, and then that all its writes have ended", (t) => {
  const { sockets, made, told, send } = connect(t);
  for (const number of [1, 1, 2]) send(number, "PING");
  made[1].endWrite();
  assert.deepEqual([sockets.takeFull(), sockets.takeFull()], [[1], []]);
  made[0].endWrite();
  assert.deepEqual(told, []);
  made[0].endWrite();
  assert.deepEqual(told, [[IN.READY, 1, ""]]);
});

test("TCP sends at once and probes a silent peer, and the port 0 means a path", (t) => {
  assert.deepEqual(connect(t).made.map(({ options }) => options), [
    { host: "127.0.0.1", port: 6379, noDelay: true, keepAlive: true, keepAliveInitialDelay: 15_000 },
    { path: "/none/redis" },
  ]);
});

test("the engine hears each socket's events, and nothing is connected or written again", (t) => {
  const { made, told, send } = connect(t);
  const reset = Object.assign(new Error("reset"), { code: "ECONNRESET" });
  made[0].emit("connect");
  made[1].emit("data", Buffer.from("+OK"));
  made[1].emit("end");
  send(1, "PING");
  made[0].endWrite(reset);
  made[0].emit("error", reset);
  assert.deepEqual(told, [[IN.READY, 1, "127.0.0.1"], [IN.RECEIVED, 2, "+OK"], [IN.ENDED, 2, ""], [IN.ENDED, 1, encode("ECONNRESET", "reset")]]);
  assert.deepEqual(made.map(({ writes }) => writes), [[], []]);
});

test("a socket that was shut takes no write, and never becomes ready", (t) => {
  const { sockets, made, told, obey, send } = connect(t);
  send(1, "PING");
  sockets.takeFull();
  obey(OUT.SHUT, 1);
  send(1, "late");
  made[0].endWrite();
  assert.deepEqual([made[0].writable, made[0].writes, sockets.takeFull(), told], [false, [], [], []]);
});

test("after the start of TLS, nothing passes in plain text", (t) => {
  const { made, told, obey, send } = connect(t);
  obey(OUT.TRUST, 9, write().number(1));
  obey(OUT.SECURE, 1, write().bytes("redis.example"));
  const [plain, , secure] = made;
  plain.emit("data", Buffer.from("+OK"));
  secure.emit("connect");
  assert.deepEqual(told.splice(0), [[IN.READY, 9, ""]]);
  secure.emit("secureConnect");
  send(1, "AUTH");
  assert.deepEqual([told, plain.writes, String(secure.endWrite())], [[[IN.READY, 1, "127.0.0.1"]], [], "AUTH"]);
  assert.deepEqual([secure.options.socket, secure.options.rejectUnauthorized, secure.options.servername], [plain, true, "redis.example"]);
});

test("TLS does not start without its files, or on a socket that has ended", (t) => {
  const { made, told, obey } = connect(t);
  obey(OUT.TRUST, 9, write().number(1).bytes("/none/ca.pem"));
  obey(OUT.SECURE, 1);
  obey(OUT.TRUST, 9, write().number(1));
  made[1].destroy();
  obey(OUT.SECURE, 2);
  assert.deepEqual([told.map(([type]) => type), made.length], [[IN.ENDED, IN.ENDED, IN.READY, IN.ENDED], 2]);
  assert.match(told[0][2], /cannot use ca=\/none\/ca.pem/);
});

test("a lookup gives all addresses of a name, or none if it fails", (t) => {
  const { told, obey } = connect(t);
  const { mock } = t.mock.method(dns, "lookup", (name, _options, answer) =>
    name === "redis.example" ? answer(null, [{ address: "::1" }, { address: "127.0.0.1" }]) : answer(new Error("unknown")));
  obey(OUT.LOOKUP, 3, write().number(1).bytes("redis.example"));
  obey(OUT.LOOKUP, 4, write().number(0).bytes("other.example"));
  assert.deepEqual(told, [[IN.FOUND, 3, encode("::1", "127.0.0.1")], [IN.FOUND, 4, ""]]);
  assert.deepEqual(mock.calls.map((call) => call.arguments[1]), [{ all: true, hints: dns.ADDRCONFIG }, { all: true, hints: 0 }]);
});
