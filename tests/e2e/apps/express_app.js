// An Express application that renews the session, connect.sid, with each charge.
const app = require("express")();

app.use(require("express-session")({secret: "for tests", resave: false, saveUninitialized: false}));

app.get("/login", (req, res) => {
    req.session.user_id = req.query.user;
    res.end();
});

app.post("/charges", (req, res) => {
    const user = req.session.user_id;
    req.session.regenerate(() => {
        req.session.user_id = user;
        res.status(201).send(require("crypto").randomUUID());
    });
});

// EXAMPLE whoami/express.js

app.listen(process.env.PORT, "127.0.0.1");
