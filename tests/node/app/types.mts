// What users write in TypeScript. It is compiled, and never run.
import * as opentelemetry from "@opentelemetry/api";
import fastify from "fastify";
import prometheus from "prom-client";
import { createIdem, Idem, IdemError, IdemModule, Idempotent } from "idem-middleware";
import type { CreateOptions, Job, Options, RequestEvent, WarningEvent } from "idem-middleware";

const idem = await Idem.open("memory:", { scope: (req) => req.user.id, ask: async () => "not-executed" });
idem.guard({ ask: () => "not-executed", outcome: () => "unknown" });
idem.guard({ ask: async () => "not-executed" });
idem.guard({ ask: async () => undefined });
idem.route(async () => ({ status: 201 }), { ask: async (_req, { attempt }) => (attempt > 1 ? { body: "found" } : "not-executed") });
// @ts-expect-error
idem.guard({ ask: async (_req, { attempt }) => (attempt > 1 ? { body: "found" } : "executed") });

const job = { scope: "orders", key: 1 };
(await idem.once({ ...job, ask: async () => "not-executed" }, async () => 1)) satisfies number;
(await idem.once({ ...job, ask: async ({ attempt }) => (attempt > 1 ? { result: 2 } : undefined) }, () => 1)) satisfies number;

const app = fastify();
await app.register(idem.fastify);
await app.register(idem.fastify, { scope: (request) => request.user.id });
app.post("/a", { config: { idempotency: { ttl: "7d", scope: (request) => request.headers.authorization } } }, () => "");
app.post("/b", { config: { idempotency: false } }, () => "");
// @ts-expect-error
app.post("/c", { config: { idempotency: { ttl: 7 } } }, () => "");

const recent = await Idem.open("memory:", { defaults: "0.5", scope: (req) => req.user.id });
recent satisfies Idem;
(await idem.once(job, () => ({ at: new Date() }))).at satisfies Date;
(await recent.once(job, () => ({ at: [new Date()], id: 1 }))) satisfies { at: string[]; id: number };
(await recent.once({ ...job, step: "sign", retryOn: (error) => error.code === "EBUSY" }, () => Buffer.from("a"))) satisfies Buffer;
declare const knex: { transactionProvider(): () => Promise<{ now(): Date }> };
(await recent.once({ ...job, transaction: knex }, (_run, tx) => tx.now())) satisfies string;
// @ts-expect-error
await recent.once({ ...job, transaction: true }, () => 1);
recent.route(() => Response.json(1));
recent.fetch((request, more: { id: string }) => Response.json([request.url, more.id]), { scope: (_request, more) => more.id }) satisfies
  (request: Request, more: { id: string }) => Promise<Response>;
for await (const key of recent.list({ state: "in_doubt" })) await recent.resolve(key, { result: key.error });

// Codes and contracts were plain strings up to 0.6.0.
declare const text: string, error: IdemError, warning: WarningEvent, event: RequestEvent;
idem.guard({ contract: text, silence: [text] });
[error.code === "ECONNRESET", warning.code === "ours", event.code === "ours", error.code.startsWith(text)];
error.code = warning.code = text;

// The options that editors do not suggest.
interface Own { sentScope: "verified"; ttl?: string }
declare const own: Own, all: Options, creation: CreateOptions, wholeJob: Job<Date>;
const older = { sentScope: "verified", storeChecks: false } as const;
for (const options of [older, own, all]) [idem.guard(options), Idempotent(options), createIdem({ store: text, ...options })];
[idem.guard(older), idem.guard(own), idem.hono({ redirects: "release" }), idem.koa({ otherHost: undefined }), createIdem(creation)];
idem.fetch(() => new Response(), { askRule: "handler", scope: (request) => request.url });
app.post("/d", { config: { idempotency: { newCredential: "execute" } } }, () => "");
await app.register(idem.fastify, { foreignErrors: "release" });
IdemModule.forRoot({ store: text, localStore: "allow", scope: (req) => req.user.id });
all.sentScope satisfies Pick<Options, "sentScope">["sentScope"];
(await idem.once(wholeJob, () => new Date())) satisfies Date;
(await recent.once({ ...job, notExecuted: "always" }, () => new Date())) satisfies string;
(await createIdem({ store: text, localStore: "allow" }).once(job, () => new Date())) satisfies string;
const original = { store: text, firstResult: "original" } as const;
(await createIdem(original).once(job, () => new Date())) satisfies Date;
// @ts-expect-error
createIdem({ store: text, scope: (req: { id: string }) => req.id }).guard({ label: (req) => req.name });
// @ts-expect-error
idem.guard({ sentScope: "sometimes" });
// @ts-expect-error
idem.guard({ colour: "red" });

createIdem({ store: "memory:", prometheus, opentelemetry });
IdemModule.forRoot({ store: "memory:", prometheus: { ...prometheus, register: new prometheus.Registry() }, opentelemetry: false });
// @ts-expect-error: the option takes the module.
createIdem({ store: "memory:", prometheus: true });
