// Makes every WebAssembly engine run on the thread of the test, where it can be watched. Load it before the package.
"use strict";
const worker = require("idem-middleware/lib/wasm/worker");
const { Instance } = require("idem-middleware/lib/wasm/instance");

process.env.IDEM_ENGINE = "wasm";

worker.WorkerEngine = class extends Instance {
  constructor(task, receive) {
    super(
      (message) => setImmediate(receive, Buffer.isBuffer(message) ? Buffer.from(message) : message),
      (error) => setImmediate(() => { throw error; }),
    );
    this.awaitOpening = () => this.open(task.open);
  }

  send(bytes) {
    super.send(Buffer.from(bytes));
  }

  async close(graceMs) {
    this.ref(true);
    await super.close(graceMs);
    this.stop();
  }
};
