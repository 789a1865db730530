"""For each warning of Node and the adapter: a program that raises it, and that program after the cure."""
from program_run import (Case, as_cure, commit_rejection, damage_record, freeze_during_retry, in_other_process, lose_store_during_request,
                         resolve, set_in_redis, through_gateway, write_encrypted_record)
from warning_cases import GROWTH, LOGIN, UUID, call

DISK = "lmdb:DIR/keys?size=8m&sync=process"
RELEASE = "<<>>&word=not-executed>>"
DOUBT = call(status="504")

# X-Account is what the program's login has found.
BY_ACCOUNT = {"node": "<<>>scope: account, formerScope: credential>>", "adapter": "<<>>account=1>>"}
LOGGED_IN = {"node": "scope: account", "adapter": "account=1 trust=1"}
WEBHOOKS = "contract: 'stripe-webhooks', scope: () => 'stripe', "
HOOKS_ROUTE = "route='POST /* contract=stripe-webhooks {}'"
ROUTED = through_gateway(call(), """
    location / { idempotency keys; proxy_pass http://127.0.0.1:$server_port/redirect; }
    location = /redirect { add_header X-Accel-Redirect /inner; return 200; }
    location = /inner { internal; auth_request /admit; PASS }
    location = /admit { return 204; }""")

OF_CALLERS = [
    Case("TOKEN_EXPIRES", "its user's id", [call(who={}, X_Account="7")], **BY_ACCOUNT),
    Case("OFTEN_EMPTY", "scope_required", [call(who=None, Cookie="a=b", X_Account="7")], adapter="<<anonymous=share>>account=1 scope_required=1>>"),
    Case("COOKIE_RENEWED", "the session's user", [call("h=Set-Cookie:u=user-0002", who="user-0001", Cookie="u=user-0001", X_Account="7")], **BY_ACCOUNT),
    Case("REQUEST_SIGNED", "the signer's id", [call(who='Hawk id="a", nonce="b"', X_Account="7")], **BY_ACCOUNT),
    Case("SCOPES_COLLIDE", "say that the user is verified | IDEM_TRUST_VERIFIED", [in_other_process(call(X_Account="alice"), **LOGGED_IN), call(X_Account="alice")],
         "<<>>scope: account>>", "<<>>account=1 trust=1>>", store=DISK, also="settings-changed", ends="201 replayed"),
    Case("HOST_IGNORED", "the host beside the caller", [call(Host=host, X_Account=f"{host} 7") for host in ("a.example", "b.example")], **BY_ACCOUNT),
    Case("CLAIM_IGNORED", "that claim beside the caller", [call(who={"org_id": name}, X_Account=f"7<<>> {name}>>") for name in "ab"],
         "scope: account, <<>>formerScope: () => ({ verified: 7 })>>", "account=1"),
    Case("HEADER_IGNORED", "beside the caller", [call(X_Tenant_Id=name, X_Account=f"{name} 7") for name in "ab"], **BY_ACCOUNT),
    Case("CALLER_NOT_FOUND", "{ verified: id }", [call(key=None, who=None, X_Account="7")] * 300, "contract: 'double-submit', <<>>scope: account>>",
         ends="201 replayed"),
    Case("CALLER_CHANGED", "its user's id", [call(key=UUID, who=name, X_Account="7") for name in "ab"], **BY_ACCOUNT, ends="201 replayed"),
    Case("KEY_SHARED", '"execute"', [call(key=UUID, who=name) for name in "abc"], "<<>>newCredential: 'execute'>>", "<<>>new_credential=execute>>",
         also="<<caller-changed>>>>"),
    Case("KEY_UNRECOGNIZED", '"all"', [call(key=UUID.replace("-", ""), who=name) for name in "ab"], "<<>>randomKeys: 'all'>>", "<<>>random_keys=all>>",
         also="caller-changed", ends="409 caller-changed"),
    Case("SCOPE_IS_ADDRESS", "the user's id", [call(who="2001:db8::1", X_Account="7")], **BY_ACCOUNT),
    Case("SCOPE_INCOMPLETE", "a list of its parts | nothing for such requests", [call(who="shop:", X_Account="<<shop:>>>>")],
         "<<>>scope: () => ['shop', ''], formerScope: credential>>", "account=1", ends="400 scope-missing"),
    Case("SENDER_TOKEN", "a fixed text | caller=shared", [call(who="Bearer opaque", ce_id="1", ce_source="/shop", ce_specversion="1.0")],
         "contract: 'cloudevents', <<>>scope: () => 'events', formerScope: credential>>", "route='POST /* contract=cloudevents <<>>caller=shared>>'"),
    Case("CHECK_AFTER_GUARD", "before the guard", [call("status=403", X_Account="7")], "scope: account", only="node", ends="403",
         script="<<>>app = (req, res) => (account(req).verified === '7' ? res.writeHead(403).end() : guarded(req, res))>>"),
    Case("CHECK_AFTER_GUARD", "an empty scope", [call("status=403", X_Account="<<7>>>>")], adapter="account=1 trust=1 <<>>scope_required=1>>",
         only="adapter", ends="400 scope-missing"),
    Case("SETTINGS_CHANGED", "formerScope | Undo the change", [in_other_process(call()), call(key="NEW", X_Account="7"), call(X_Account="7")],
         "scope: account, <<>>formerScope: credential>>", "<<account=1>>>>", store=DISK, ends="201 replayed"),
]

OF_KEYS = [
    Case("KEY_NOT_FOUND", "the option key | settings.key_field", [call(key=None, X_Event_Id="1")] * 120, "required: false, <<>>key: 'X-Event-Id'>>",
         "required=0 <<>>key_field=X-Event-Id>>", ends="201 replayed"),
    Case("KEY_REFUSED", "the option key | settings.key_field", [call(key=None, X_Event_Id="1")] * 120, "<<>>key: 'X-Event-Id'>>", "<<>>key_field=X-Event-Id>>",
         ends="201 replayed"),
    Case("KEY_UNSET", "Correct the client", [call(key=None, Idempotency_Key="<<undefined>>k>>")], "required: false", "required=0"),
    Case("KEY_UNREADABLE", "eventId | event-id=", [call(body=b"no JSON", X_Event_Id="1")] * 2, WEBHOOKS + "<<>>eventId: '$http_x_event_id'>>",
         HOOKS_ROUTE.format("<<>>event-id=$http_x_event_id>>"), ends="201 replayed"),
    Case("HEADER_VARIES", "remove it before the guard", [call(key=None, who=None, X_Account="7", X_Edge_Id=f"<<{number}>>>>") for number in range(4)],
         "contract: 'double-submit', scope: account", ends="201 replayed"),
    Case("BODY_VARIES", "the option ignore | ignore=", [call(body=b'{"id": %d, "try": %d}' % (event, each)) for event in range(12) for each in (1, 2)],
         WEBHOOKS + "<<>>ignore: ['/try']>>", HOOKS_ROUTE.format("<<>>ignore=/try>>"), ends="201 replayed"),
    Case("LABEL_SENSITIVE", "the option label | settings.label off", [call("/ann@example.com")], "<<>>label: (req) => req.method>>", "label=<<1>>0>>"),
    Case("BEHIND_GATEWAY", "only one of them", [through_gateway(call(), """
         location / { idempotency <<keys>>off>>; proxy_set_header Idempotency-Attempt $idempotency_attempt; PASS }""")], "wait: 0", "wait_ms=0", store=DISK),
]

OF_RESPONSES = [
    Case("NO_RECORD", "remove the option transaction | do not call idem_mhd_claimed()", [call("<<claim=1>>>>", "NEW")], "<<transaction: true>>>>", store="POSTGRES"),
    Case("REDIRECT_COMMITTED", "Answer 303", [call("claim=1&status=<<307>>303>>&h=Location:/b", "NEW")], "transaction: true", store="POSTGRES",
         also="no-record", ends="303"),
    Case("RELEASE_COMMITTED", "Roll back", [commit_rejection("a", "word=not-executed")], "transaction: true", store="POSTGRES", ends="400"),
    Case("REJECTION_COMMITTED", "Roll back", [commit_rejection("hook", "", b'{"id":"NEW"}')], WEBHOOKS + "transaction: true",
         HOOKS_ROUTE.format(""), store="POSTGRES", ends="400"),
    Case("SESSION_REPLAYED", '"session_cookies", "hide"', [call("h=Set-Cookie:sid=1")], adapter="session_cookies=<<replay>>hide>>"),
    Case("PROXY_RELEASED", "Idempotency-Outcome: unknown", [call("status=503&h=Retry-After:5&h=Via:varnish<<>>&word=unknown>>")] * 2,
         also="in-doubt retry-in-doubt", ends="409 outcome-unknown"),
    Case("CONFLICT_RECORDED", "Retry-After", [DOUBT, call(status="409", h="<<A>>Retry-After>>:1"), call()], "inDoubt: 'retry'", "retry=1"),
    Case("VALIDATION_RECORDED", "not-executed", [call("status=200" + RELEASE, X_Up_Validate="email"), call()]),
    Case("ERRORS_REPLAYED", "npx idem-middleware resolve --retry --replace | idem resolve --retry --replace",
         [call(status="500"), as_cure(resolve("--retry", "--replace")), *[call(status="500", word="not-executed")] * 11, call()], store=DISK),
    Case("REDIRECT_RECORDED", "loginPage", [call(LOGIN)] * 2, "<<>>loginPage: '/login'>>", only="node", ends="302"),
    Case("REDIRECT_RECORDED", "not-executed", [call(LOGIN + "&text=a<<>>&h=Idempotency-Outcome:not-executed>>")] * 2, only="adapter", ends="302"),
    Case("REDIRECT_LOOP", "loginPage", [call("status=307&h=Location:/refresh")] * 10, "<<>>loginPage: '/refresh'>>", only="node", ends="307"),
    Case("REDIRECT_LOOP", "not-executed", [call("status=307" + RELEASE)] * 10, only="adapter", ends="307"),
    Case("OUTCOME_INVALID", "must be executed", [call("word=<<done>>executed>>")]),
    Case("OUTCOME_THREW", 'Your function in the option "outcome" failed', [call()], "outcome: () => <<fail()>>undefined>>", also="<<in-doubt>>>>"),
    Case("RECORD_LIMITS", "shorter header fields", [call(f"h=<<{'X' * 256}>>X>>:1")] * 2, ends="201 replayed"),
    Case("NOT_DECODED", "gzip or deflate", [call("text=a&<<h=Content-Encoding:br>>gz=1>>", Accept_Encoding="identity")] * 2, only="adapter", ends="201 replayed"),
    Case("NOT_DECODED", "compression before the guard", [call("<<h=Content-Encoding:compress>>>>", Accept_Encoding="identity")] * 2, only="node",
         script="<<>>app = (req, res) => require('compression')()(req, res, () => guarded(req, res))>>", ends="201 replayed"),
    Case("BODY_UNREAD", "gzip or deflate", [call("text=a<<&h=Content-Encoding:br>>>>", Ce_Source="shop", Ce_Id="1")],
         "contract: 'cloudevents', scope: () => 'shop'", "route='POST /* contract=cloudevents caller=shared'", also="<<in-doubt>>>>"),
    Case("FOREIGN_ERROR", "expose", [call()] * 2, ends="429",
         script="app = require('express')().use(idem.route(() => fail({ status: 429, <<>>expose: true>> })))"),
    Case("LATE", "raise the option timeout", [call()], "timeout: '<<100ms>>1m>>'", script="app = idem.route((req) => <<never()>>sleep(200, req).then(work)>>)"),
    Case("NOT_SENT", "has failed", script="""
         const body = new ReadableStream({ pull: (stream) => <<fail()>>stream.close()>> });
         const guard = idem.fetch(() => new Response(body), { scope: (request) => request.method });
         await guard(new Request('http://shop', { method: 'POST', headers: { 'Idempotency-Key': 'k' } }))""", also="<<in-doubt>>>>"),
    Case("SENT_PAST", "use guard()", [call()] * 2, also="<<in-doubt retry-in-doubt>>>>", ends="200 replayed",
         script="app = (req, res) => <<idem.route(() => res.end() && {})(req, res)>>idem.guard()(req, res, () => res.end())>>"),
    # Idem cannot tell whether a handler still uses cookies(), so this cure includes silence.
    Case("COOKIES_UNSEEN", "Set them on the response", also="<<>>cookies-unseen>>", script="""
         const guard = idem.fetch(() => new Response('', { <<>>headers: { 'Set-Cookie': 'a=1' }>> }), { scope: (request) => request.method });
         const post = () => guard(Object.assign(new Request('http://shop', { method: 'POST', headers: { 'Idempotency-Key': 'k' } }), { nextUrl: {} }));
         await post();
         assert.equal((await post()).headers.get('Set-Cookie'), <<null>>'a=1'>>)"""),
    Case("HOOK_FAILED", "handle any result", [call()], "onResult: () => <<fail()>>undefined>>"),
    Case("ANSWER_FAILED", 'Your function in the option "answers" failed', [call(key=None)], "answers: { default: { status: 418, body: () => <<fail()>>'no'>> } }", ends="418"),
]

ASKED = {"steps": [DOUBT, call()], "also": "in-doubt <<retry-in-doubt>>>>"}
EXECUTED = "'Idempotency-Outcome': 'executed'"

OF_DOUBTS = [
    Case("IN_DOUBT", "its command resolve | idem resolve", [DOUBT, as_cure(resolve("--retry")), call()], store=DISK, also="<<retry-in-doubt>>>>"),
    Case("CART_IN_DOUBT", "its command resolve | idem resolve", [call(key=None, X_Cart="7", status="<<504>>201>>")],
         "contract: 'checkout', key: (req) => req.headers['x-cart']", "route='POST /* contract=checkout key=$http_x_cart'", store=DISK),
    Case("IN_DOUBT_503", "Retry-After", [call(status="503", h="<<A>>Retry-After>>:1")], ends="503"),
    Case("RETRY_IN_DOUBT", "its command resolve | idem resolve", [DOUBT, as_cure(resolve("--retry")), call()], store=DISK, also="in-doubt"),
    Case("ASK_CONSTANT", "looks the key up", [each for key in "abc" for each in (call(key=key, status="504"), call(key=key))],
         "ask: () => <<({ body: 'welcome' })>>'not-executed'>>", "ask=<<done>>undone>>", also="in-doubt"),
    Case("ASK_TIMEOUT", "raise the option timeout", [in_other_process(DOUBT), call()], "timeout: '<<100ms>>1m>>', ask: () => <<never()>>sleep(200, { body: 1 })>>",
         store=DISK, also="<<retry-in-doubt>>>>", ends="200 replayed"),
    Case("ASK_UNUSABLE", 'as a 200 with "Idempotency-Status: 503"', **ASKED, only="node", ends="503 replayed",
         node="ask: () => ({ status: <<503>>200>>, headers: { " + EXECUTED + ", <<>>'Idempotency-Status': 503>> } })"),
    Case("ASK_UNUSABLE", "leave out its Idempotency-Outcome", [DOUBT, call(X_Status="503", X_Word="<<unknown>>>>")], adapter="ask=ledger",
         only="adapter", also=ASKED["also"], ends="503 replayed"),
    Case("ASK_THREW", "ask() failed", **ASKED, ends="200 replayed", node="ask: () => <<fail()>>({ body: 1 })>>"),
    Case("ASK_UNPROVEN", "Idempotency-Outcome: executed", **ASKED, ends="200 replayed",
         node="askProof: 'strict', ask: () => ({ body: 1, <<>>headers: { " + EXECUTED + " }>> })"),
    Case("LEASE_LOST", "raise the option lease | raise lease_ms", [freeze_during_retry], "lease: '<<300ms>>1m>>'", "lease_ms=<<300>>60000>>", store="REDIS"),
]

OF_STORES = [
    Case("STORE", "", [set_in_redis("min-replicas-to-write", "<<1>>0>>"), call()], store="REDIS"),
    Case("STORE_FULL", "more room", [call("len=200000", "NEW")] * 8, store="memory:?size=<<1m>>4m>>", also="<<store-filling>>>>"),
    Case("STORE_FILLING", '"size=6m"', [call("len=50000", "NEW")] * 75, store="memory:?size=<<4m>>6m>>", also="<<store>>>>"),
    Case("STORE_TOO_SMALL", "Lower the option ttl | Lower ttl_ms", GROWTH, "<<>>ttl: '1s'>>", "<<>>ttl_ms=1000>>", store="memory:?size=1m"),
    Case("STORE_VOLATILE", "appendonly yes", [set_in_redis("appendonly", "no"), as_cure(set_in_redis("appendonly", "yes")), call()], store="REDIS"),
    Case("STORE_ON_NETWORK", "a local disk", [call()], store=DISK.replace("keys", "<<nfs>>keys>>")),
    Case("MEMORY_STORE", "use Redis", [call()], store=f"<<memory:>>{DISK}>>"),
    Case("NOT_RECORDED", "Repair the store", [lose_store_during_request, as_cure(set_in_redis("min-replicas-to-write", "0"), call())], store="REDIS",
         also="store", ends="201 replayed"),
    Case("RECORD_DAMAGED", "npx idem-middleware resolve --replace | idem resolve --replace", [call(), damage_record, as_cure(resolve("--retry", "--replace")), call()],
         store="REDIS"),
    Case("RECORD_ENCRYPTED", "key_file", [write_encrypted_record, call()], store="REDIS<<>>&key_file=DIR/key>>", ends="201 replayed"),
    Case("RECORD_ROUTED", "to the gateway", [ROUTED, call(), as_cure(ROUTED)], store=DISK, ends="200 replayed"),
]

OF_JOBS = [
    Case("JOB_IN_TRANSACTION", "Call the job outside", store="POSTGRES",
         script="""const transaction = new (require('pg').Pool)({ connectionString: uri.replace('gateway@', 'owner@') });
             const key = crypto.randomUUID(), inner = () => once(() => 1, { key: key + 2 });
             await once(async (run, db) => { await db.query('SELECT txid_current()'); <<await inner();>>>> }, { key, transaction });
             await inner();
             await transaction.end();"""),
    Case("JOB_SCOPE_SHARED", '["jobs", queue]', [call(X_Account="mail")], "scope: account", script="await once(() => 1, { scope: <<'mail'>>['jobs', 'mail']>> })"),
    Case("TOO_MANY_WAITERS", "lower the option wait", node="<<>>wait: 0>>",
         script="await assert.rejects(Promise.race(Array.from({ length: 1030 }, () => once(never))), { code: 'in-progress' })"),
    Case("RESULT_NOT_KEPT", "Return a smaller result", node="maxResponse: 100", script="await once(() => 'x'.repeat(<<200>>20>>))"),
    Case("RESULT_CLASS", "codec", script="await once(() => new (class User {})(), { <<>>codec: { encode: (user) => ({ ...user }), decode: Object }>> })"),
    Case("STEP_MISSING", 'step: "ship"', script="await once(() => 1); assert.equal(await once(() => 2, { <<>>step: 'ship'>> }), <<1>>2>>)"),
    Case("RESULT_AFTER_RELEASE", "throw", script="await <<>>assert.rejects>>(once((run) => { run.notExecuted(); <<>>fail()>> }))"),
    Case("RETRY_ON_FAILED", "Your function in the option retryOn failed", script="await assert.rejects(once(fail, { retryOn: (error) => !error.cause<<>>?>>.code }))", also="<<in-doubt>>>>"),
    Case("RESOLVED", "has released the key", also="in-doubt",
         script="await assert.rejects(once(fail)); <<await idem.resolve(await idem.get({ scope: 'jobs', key: 1 }), 'not-executed')>>>>"),
    Case("CLOSED_EARLY", "its timeout", also="<<in-doubt>>>>", script="""
         await new Promise((started) => once(() => { started(); return <<never()>>sleep(200)>> }).catch(() => {}));
         await idem.close({ timeout: '<<100ms>>1m>>' })"""),
]

UPLOAD = b'--b\r\nContent-Disposition: form-data; name="f"; filename="f"\r\n\r\ntext\r\n--b--\r\n'

OF_SETUP = [
    Case("SETTING_IDLE", '"askProof" | "settings.body_rules"', [call()], adapter="ignore=/a json=<<0>>1>>",
         script="app = idem.route(work, { askProof: 'strict', <<>>ask: () => 'not-executed'>> })"),
    Case("WASM", "IDEM_ENGINE=wasm is set", [call()], script="<<process.env.IDEM_ENGINE = 'wasm'>>>>"),
    # This one reports what has happened, so its cure shows only in the next answer.
    Case("STOPPED", "The next request opens the store again", [DOUBT, call(), call(key="NEW")], "ask() { runOutOfMemoryOnce(); return 'not-executed' }",
         also="in-doubt <<>>stopped>>"),
    Case("OLD_FRAMEWORK", "Upgrade it to 4.13", script="installHono('<<4.8.12>>4.13.0>>'); idem.hono()"),
    Case("WRONG_FORM", "idem.route(handler)", [call()], script="app = idem.<<fetch>>route>>(work)"),
    Case("NOT_GUARDED", "the option methods", [call(method="PUT")] * 2, "methods: ['POST', <<>>'PUT'>>]", script="app = require('express')().put('/a', guarded)",
         ends="201 replayed"),
    Case("UPLOAD_BEFORE_GUARD", "before multer", [call(body=UPLOAD, Content_Type="multipart/form-data; boundary=b")] * 2, ends="200 replayed", script="""
         const [first, second] = [require('multer')({ dest: '.' }).single('f'), idem.guard()]<<>>.reverse()>>;
         app = (req, res) => first(req, res, () => second(req, res, () => res.end()))"""),
]

CASES = OF_CALLERS + OF_KEYS + OF_RESPONSES + OF_DOUBTS + OF_STORES + OF_JOBS + OF_SETUP
