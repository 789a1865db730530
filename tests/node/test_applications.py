"""The manual's recipes for Next.js and NestJS, in applications that their own tools have built."""
import contextlib
import hmac
import json
import os
import re
import shutil
import subprocess
import time
import urllib.request

import pytest

from harness.browser import Browser
from harness.check import Report
from harness.client import Http1, request
from harness.node import EXAMPLES
from harness.outcomes import describe
from harness.wait import wait_until
from projects import STANDALONE, build_next, find_next_server, generate_project, make_project, start_next, write_files
from recipes import check_guests, check_start_without_store, replace

pytestmark = pytest.mark.sweep

BARE_NEXT = {
    "package.json": "{}",
    "next.config.mjs": STANDALONE,
    "tsconfig.json": json.dumps({"compilerOptions": {"strict": True, "types": ["node"]}, "exclude": ["node_modules", "main.mts"]}),
}
NEXT_FILES = {
    "instrumentation.ts": EXAMPLES["instrumentation.ts"],
    "idem.ts": EXAMPLES["idem.ts"],
    "login.ts": """
        import { headers } from "next/headers";
        export async function findUser() {
          const id = (await headers()).get("Authorization");
          return id ? { id } : undefined;
        }""",
    "shop.ts": """
        import { appendFileSync } from "node:fs";
        import { cookies } from "next/headers";
        import { redirect } from "next/navigation";
        import { after } from "next/server";

        export class SoldOut extends Error {}
        export async function outliveClient(name: string) {
          after(() => appendFileSync("ledger", `after ${name}\\n`));
          appendFileSync("ledger", `began ${name}\\n`);
          await new Promise((resolve) => process.once("SIGTERM", () => setTimeout(resolve, 1000)));
          after(() => appendFileSync("ledger", `after ${name}\\n`));
          (await cookies()).set("late", "1");
        }
        export async function placeOrder(_user: string, form: FormData) {
          if (form.get("item") === "rare") throw new SoldOut();
          if (form.get("item") === "redirects") redirect(`/orders/${crypto.randomUUID()}`);
          if (form.get("item") === "slow") await outliveClient("action");
          return crypto.randomUUID();
        }""",
    # It replaces the generator's layout, which would download fonts.
    "app/layout.tsx": 'export default function Layout({ children }: LayoutProps<"/">) { return <html><body>{children}</body></html>; }',
    "app/order/page.tsx": EXAMPLES["page.tsx"],
    "app/order/actions.ts": EXAMPLES["actions.ts"],
    "app/orders/[id]/page.tsx": "export default function Page() { return <h1>Thank you</h1>; }",
    "app/charges/route.ts": EXAMPLES["route.ts"],
    "app/cart/route.ts": """
        import { idem } from "../../idem";
        import { findUser } from "../../login";

        const order = idem.fetch(async (_request, _user?: { id: string }) => Response.json(Math.random(), { status: 201 }), { contract: "double-submit" });
        export const POST = async (request: Request) => order(request, await findUser());""",
    "app/hooks/stripe/route.ts": EXAMPLES["stripe.ts"],
    "payments.ts": 'import fs from "node:fs"; export async function fulfil({ id }: { id: string }) { fs.appendFileSync("fulfilled", id); }',
    "app/ways/[way]/route.js": """
        import { appendFileSync } from "node:fs";
        import { cookies } from "next/headers";
        import { notFound, redirect } from "next/navigation";
        import { NextResponse } from "next/server";
        import { idem } from "../../../idem";
        import { outliveClient } from "../../../shop";

        export const POST = idem.fetch(async (request, { params }) => {
          const { way } = await params;
          appendFileSync("ledger", `${way}\\n`);
          (await cookies()).set("cart", crypto.randomUUID()).set("session", "1");
          if (way === "throws") throw new Response("no", { status: 429 });
          if (way === "pauses") await new Promise((resolve) => setTimeout(resolve, 300));
          if (way === "slow") await outliveClient("route");
          if (way === "missing") notFound();
          if (way === "redirects") redirect("/thanks;1");
          if (way === "returns") return NextResponse.redirect(new URL("/thanks", request.nextUrl));
          return NextResponse.json({ id: crypto.randomUUID() });
        }, { scope: (request) => request.headers.get("Authorization") });""",
}

NEST = """
import { Body, Controller, Module, Post, Res, UseGuards } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { ExpressAdapter } from "@nestjs/platform-express";
import { FastifyAdapter } from "@nestjs/platform-fastify";
import { Idem } from "idem-middleware";
import { map } from "rxjs";

let runs = 0;
const charge = (_order: object) => ++runs;
class LoginGuard {
  canActivate(context: any) {
    const req = context.switchToHttp().getRequest();
    req.user = { id: 7 };
    return req.headers.authorization !== "revoked";
  }
}
%s
@Controller()
@UseGuards(LoginGuard)
@Idempotent()
class Others {
  constructor(private idem: Idem) {}
  @Post("manual") manual(@Res() res: any) { res.send({ own: ++runs }); }
  @Post("exempt") @Idempotent(false) exempt() { return ++runs; }
  @Post("job") @Idempotent({ required: false }) job() { return this.idem.once({ scope: "jobs", key: 1, ttl: "1d" }, () => ++runs); }
}
@Module({ imports: [AppModule], controllers: [Others] })
class Root {}

const app: any = await NestFactory.create(Root, process.argv[2] === "express" ? new ExpressAdapter() : new FastifyAdapter(), { logger: ["warn", "error"] });
await app.useGlobalInterceptors({ intercept: (_: any, next: any) => next.handle().pipe(map((data) => ({ data }))) }).listen(0, "127.0.0.1");
for (const [path, authorization] of JSON.parse(process.argv[3])) {
  const sent = { method: "POST", headers: { authorization, "idempotency-key": path, "content-type": "application/json" }, body: "{}" };
  const response = await (process.argv[2] === "inject" ? app.inject({ url: path, ...sent }) : fetch(await app.getUrl() + path, sent));
  console.log(JSON.stringify(await response.json()));
}
await app.close();
""" % EXAMPLES["nest"].partition("// In main.ts:")[0]


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    return make_project(tmp_path_factory.mktemp("project"), {"main.mts": NEST, **BARE_NEXT, **NEXT_FILES})


@pytest.fixture(scope="module", name="site", params=["generated", "standalone"])
def start_site(request, tmp_path_factory):
    """The generated project has cacheComponents, and the standalone one does not."""
    if request.param == "generated":
        home = generate_project(tmp_path_factory.mktemp("site"), "next", "stripe")
        config = (home / "next.config.ts").read_text()
        assert "cacheComponents: true" in config
        build_next(write_files(home, {**NEXT_FILES, "next.config.ts": replace(config, "/* config options here */", EXAMPLES["next.config.ts"])}))
    else:
        project = request.getfixturevalue("project")
        build_next(project)
        home = shutil.move(project / ".next/standalone", tmp_path_factory.mktemp("site") / "standalone")
        shutil.move(project / ".next/static", home / ".next")
    (home / "ledger").touch()
    with start_next(home) as server:
        yield server


def test_next_does_not_start_without_a_store(site):
    check_start_without_store(site.home, find_next_server(site.home))


def test_guests_can_order_in_next(site):
    check_guests(site, "/cart")


def test_next_stops_only_after_a_handler_whose_client_has_left(site, key):
    with start_next(site.home) as old:
        with Http1(old.port) as client:
            client.send("/ways/slow", key, headers=[("Authorization", "alice")])
            wait_until(lambda: "began route" in (site.home / "ledger").read_text(), 60)
        old.process.terminate()
        old.process.wait(60)
    assert describe(request(site, "/ways/slow", key, headers=[("Authorization", "alice")])) == "200 replayed"
    assert (site.home / "ledger").read_text().count("after route") == 2


def test_stripes_event_is_fulfilled_once_and_only_with_its_signature(site):
    def deliver(secret):
        now, body = int(time.time()), b'{"id": "evt_1", "object": "event"}'
        signature = hmac.digest(secret, b"%d.%s" % (now, body), "sha256").hex()
        headers = [("Content-Type", "application/json"), ("Stripe-Signature", f"t={now},v1={signature}")]
        return describe(request(site, "/hooks/stripe", body=body, headers=headers))

    assert [deliver(secret) for secret in (b"wrong", b"whsec_test", b"whsec_test", b"wrong")] == ["400", "200", "200 replayed", "400"]
    assert (site.home / "fulfilled").read_text() == "evt_1"


def load_form(site):
    """Returns a function that makes the request which a browser without JavaScript sends for the page's form."""
    with urllib.request.urlopen(f"http://127.0.0.1:{site.port}/order", timeout=60) as page:
        hidden = re.findall(r'<input type="hidden" name="(.*?)"(?: value="(.*?)")?', page.read().decode())

    def fill_in(item, user="alice"):
        parts = [f'--part\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{value}\r\n' for name, value in [*hidden, ("item", item)]]
        return {"body": "".join([*parts, "--part--\r\n"]).encode(),
                "headers": [("Authorization", user), ("Content-Type", "multipart/form-data; boundary=part")]}
    return fill_in


def submit(site, form):
    answer = request(site, "/order", None, **form)
    return answer.get("Location") or str(answer.status)


@pytest.mark.parametrize("item", ["tea", "redirects"])
def test_a_server_action_runs_once_after_the_login(site, item):
    fill_in = load_form(site)
    assert submit(site, fill_in("rare")) == "/order?error=sold-out"
    first = submit(site, fill_in(item))
    assert [submit(site, form) for form in (fill_in(item), fill_in("jam"), fill_in(item, ""))] == [first, "/order?error=used", "/login"]
    orders = {first, submit(site, fill_in(item, "bob")), submit(site, load_form(site)(item))}
    assert [order.startswith("/orders/") for order in orders] == [True] * 3


def test_the_form_has_a_new_key_after_back(site):
    """With cacheComponents, the browser keeps the page that it has left."""
    orders = set()
    with contextlib.closing(Browser()) as browser:
        browser.ask("Network.setExtraHTTPHeaders", headers={"Authorization": "alice"})
        browser.open(f"http://127.0.0.1:{site.port}/order")
        for _ in range(3):
            # React marks the elements that it has taken over.
            browser.wait("document.querySelector('form')?.checkVisibility() && Object.keys(document.forms[0]).join().includes('react')", 60)
            browser.fill("[name=item]", "tea")
            browser.click("button")
            browser.wait("document.querySelector('h1')?.checkVisibility()", 60)
            orders.add(browser.value("location.pathname"))
            browser.value("history.back()")
    assert len(orders) == 3


def test_next_stops_only_after_an_action_whose_client_has_left(site):
    form = load_form(site)("slow")
    with start_next(site.home) as old:
        with Http1(old.port) as client:
            client.send("/order", None, **form)
            wait_until(lambda: "began action" in (site.home / "ledger").read_text(), 60)
        old.process.terminate()
        old.process.wait(60)
    assert submit(site, form).startswith("/orders/") and (site.home / "ledger").read_text().count("after action") == 2


@pytest.mark.parametrize("path, status, has_cookies", [("charges", 201, False), ("ways/answers", 200, True), ("ways/returns", 307, True),
                                                       ("ways/redirects", 307, True), ("ways/missing", 404, False), ("ways/throws", 500, False)])
def test_next_replays_its_redirects_and_cookies(site, key, path, status, has_cookies):
    first, retry = (request(site, f"/{path}", key, headers=[("Authorization", "alice")]) for _ in range(2))
    assert (describe(first), describe(retry), retry.body, retry.get("Location")) == (f"{status}", f"{status} replayed", first.body, first.get("Location"))
    assert (len(first.all("Set-Cookie")), retry.all("Set-Cookie")) == (2 * has_cookies, first.all("Set-Cookie")[:1])


def test_next_passes_idem_check(site):
    report = Report(f"http://127.0.0.1:{site.port}/ways/pauses", "-H", "Authorization: alice", "-d", '{"amount":1}',
                    "--other-caller", "Authorization: bob", count=f"cat {site.home}/ledger 2>/dev/null | wc -l")
    assert not {rule: report.evidence[rule] for rule in report.failed | report.untold}


def test_nest_claims_after_its_guards(project):
    subprocess.run("node node_modules/typescript/bin/tsc --ignoreConfig --strict --skipLibCheck --module nodenext --target es2022 "
                   "--experimentalDecorators --emitDecoratorMetadata main.mts".split(), cwd=project, check=True)
    steps = [(path, token) for path in ("/charges", "/manual", "/exempt", "/job") for token in ("first", "renewed")] + [("/charges", "revoked")]
    for way in "express", "fastify", "inject":
        output = subprocess.check_output(["node", "main.mjs", way, json.dumps(steps)], cwd=project, env={**os.environ, "IDEM_STORE_URI": "memory:"}, timeout=120)
        *answers, revoked = map(json.loads, output.splitlines())
        assert answers == [{"data": 1}] * 2 + [{"own": 2}] * 2 + [{"data": 3}, {"data": 4}] + [{"data": 5}] * 2, way
        assert revoked["statusCode"] == 403
