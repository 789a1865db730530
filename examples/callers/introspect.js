// Finds the owner of an opaque token, for introspection.conf: auth_request cannot read JSON itself.
// See docs/gateway/callers.md.
import crypto from "crypto";

const token = r => (/^Bearer +(\S+)$/i.exec(r.headersIn.Authorization || "") || ["", ""])[1];
const form = r => "token=" + encodeURIComponent(token(r));
const digest = r => crypto.createHash("sha256").update(token(r)).digest("hex");

function refuse(r, challenge) {
    r.variables.challenge = challenge;
    r.return(401);
}

function caller(r) {
    if (!token(r)) return refuse(r, "Bearer");
    r.subrequest("/_introspect", reply => {
        if (reply.status !== 200) return r.return(500);
        const answer = JSON.parse(reply.responseText);
        if (answer.active !== true || answer.exp <= Date.now() / 1000) return refuse(r, 'Bearer error="invalid_token"');
        r.variables.account = answer.sub || "";
        r.return(204);
    });
}

export default {caller, digest, form};
