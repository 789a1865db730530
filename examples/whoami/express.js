// Tells Idem who is signed in. See docs/gateway/callers.md.
// Paste it into your application, after express-session.
/* global app */
"use strict";

app.get("/whoami", (req, res) => {
  if (!req.session.user_id) return res.sendStatus(401);
  res.set("X-Account", String(req.session.user_id)).sendStatus(204);
});
