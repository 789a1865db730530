// A guest's cart in Express, whose forms and receipts wait at the tally.
// SESSION names its middleware for sessions. With IDEM_STORE_URI, it guards its forms itself, as the manual's RECIPE does.
"use strict";
const { randomUUID } = require("node:crypto");
const express = require("express");

const visitTally = (name, script = "") => fetch(`${process.env.TALLY}/${name}?gate=${name}&${script}`).then((answer) => answer.arrayBuffer());

async function placeOrder(req, res) {
  await visitTally("order");
  Object.assign(req.session, { items: 0, notice: "Thank you" });
  res.redirect(303, "/receipt");
}

const { SESSION = "cookie-session", IDEM_STORE_URI: store, RECIPE } = process.env;
const app = express().use(require(SESSION)({ secret: "for tests", resave: true, saveUninitialized: false }));
if (store) {
  const idem = require("idem-middleware").createIdem({ store });
  new Function("app", "idem", "placeOrder", RECIPE)(app, idem, placeOrder);
  app.all(["/items", "/exports"], idem.guard({ contract: "double-submit" }));
  app.get("/idem/json", async (_req, res) => res.json(await idem.stats()));
} else {
  app.post("/orders", placeOrder);
}

app
  // Sets no cookie, so a guest has no session until it adds the item.
  .get("/item", (_req, res) => res.set("Cache-Control", "private").send("<form method=post action=/items><button>Add</button></form>"))
  .post("/items", async (req, res) => {
    await visitTally("add");
    req.session.cart ??= randomUUID();
    req.session.items = (req.session.items ?? 0) + 1;
    res.redirect(303, "/added");
  })
  .get("/added", (req, res) => res.send(`<h1>${req.session.items} in the cart</h1><p>${req.session.cart}</p>`))
  .post("/exports", async (_req, res) => res.attachment("export.bin").send(Buffer.from(await visitTally("export", "len=2097152"))))
  .get("/", (req, res) => {
    req.session.items = 2;
    res.send(`<form method=post action="/orders?${new URLSearchParams(req.query)}"><button>Order</button></form>`);
  })
  .get("/receipt", async (req, res) => {
    await visitTally("receipt");
    const { items, notice } = req.session;
    delete req.session.notice;
    res.send(`<h1>${notice}: ${items} in the cart</h1>`);
  })
  .listen(process.env.PORT, "127.0.0.1");
