// An Express application whose time-out answers 503 while the handler goes on.
const app = require("express")();
let charges = 0;

app.post("/charges", require("connect-timeout")("50ms"), req => req.on("timeout", () => charges++));
app.get("/count", (req, res) => res.json(charges));
app.listen(process.env.PORT, "127.0.0.1");
