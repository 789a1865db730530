// Express under compression, CORS and a login by session. test_middleware.py describes the routes.
const { exactlyOnce } = require("idem-transaction");

const pool = new (require("pg").Pool)();
const app = require("express")();
app.use(require("compression")());
app.use(require("cors")({ origin: "https://shop.example", credentials: true }));
app.use(require("express-session")({ secret: "test", resave: false, saveUninitialized: false, rolling: true }));

app.post("/login", (req, res) => res.send((req.session.user = "alice")));
app.use((req, res, next) => (req.session.user ? next() : res.sendStatus(401)));

app.post("/charges", exactlyOnce(pool, async (req, res, client) => {
  await client.query("INSERT INTO charges (amount) VALUES (10)");
  res.status(201).json({ padding: "x".repeat(2000) });
}));

app.listen(process.env.PORT, "127.0.0.1");
