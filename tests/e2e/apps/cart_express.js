// A guest's cart in Express, with its whole session in a cookie. Orders and receipts wait at the tally.
"use strict";
const cookieSession = require("cookie-session");
const express = require("express");

const visitTally = (name) => fetch(`${process.env.TALLY}/${name}?gate=${name}`).then((answer) => answer.text());

express()
  .use(cookieSession({ secret: "for tests" }))
  .get("/", (req, res) => {
    req.session.items = 2;
    res.send(`<form method=post action="/orders?${new URLSearchParams(req.query)}"><button>Order</button></form>`);
  })
  .post("/orders", async (req, res) => {
    await visitTally("order");
    req.session = { items: 0, notice: "Thank you" };
    res.redirect(303, "/receipt");
  })
  .get("/receipt", async (req, res) => {
    await visitTally("receipt");
    const { items, notice } = req.session;
    req.session = { items };
    res.send(`<h1>${notice}: ${items} in the cart</h1>`);
  })
  .listen(process.env.PORT, "127.0.0.1");
