// A guest's cart in Express, whose orders and receipts wait at the tally.
// SESSION names its middleware for sessions. With IDEM_STORE_URI, it guards its orders itself, as the manual's RECIPE does.
"use strict";
const express = require("express");

const visitTally = (name) => fetch(`${process.env.TALLY}/${name}?gate=${name}`).then((answer) => answer.text());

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
  app.get("/idem/json", async (_req, res) => res.json(await idem.stats()));
} else {
  app.post("/orders", placeOrder);
}

app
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
