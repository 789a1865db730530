// What users write in TypeScript. It is compiled, and never run.
import * as opentelemetry from "@opentelemetry/api";
import fastify from "fastify";
import prometheus from "prom-client";
import { createIdem, Idem, IdemError, IdemModule, Idempotent } from "idem-middleware";
import type { CreateOptions, Job, Options, RecordedJobs, RequestEvent, WarningEvent } from "idem-middleware";

const idem = createIdem({ store: "memory:", scope: (req) => req.user.id, ask: async () => "not-executed" });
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

const plain: Idem = idem, injected: RecordedJobs & Idem = idem;
for (const each of [plain, injected]) (await each.once(job, () => ({ at: new Date() }))).at satisfies string;
(await injected.once({ ...job, codec: { encode: String, decode: (stored) => new Date(stored) } }, () => new Date())) satisfies Date;
(await idem.once(job, () => ({ at: [new Date()], id: 1 }))) satisfies { at: string[]; id: number };
(await idem.once({ ...job, step: "sign", retryOn: (error) => error.code === "EBUSY" }, () => Buffer.from("a"))) satisfies Buffer;
declare const knex: { transactionProvider(): () => Promise<{ now(): Date }> };
(await idem.once({ ...job, transaction: knex }, (_run, tx) => tx.now())) satisfies string;
// @ts-expect-error
await idem.once({ ...job, transaction: true }, () => 1);
idem.route(() => Response.json(1));
idem.fetch((request, more: { id: string }) => Response.json([request.url, more.id]), { scope: (_request, more) => more.id }) satisfies
  (request: Request, more: { id: string }) => Promise<Response>;
for await (const key of idem.list({ state: "in_doubt" })) await idem.resolve(key, { result: key.error });

// Codes and contracts can be plain strings.
declare const text: string, error: IdemError, warning: WarningEvent, event: RequestEvent;
idem.guard({ contract: text, silence: [text] });
[error.code === "ECONNRESET", warning.code === "ours", event.code === "ours", error.code.startsWith(text)];
error.code = warning.code = text;

// Options that are declared elsewhere.
declare const all: Options, creation: CreateOptions, wholeJob: Job<Date>;
[idem.guard(all), Idempotent(all), createIdem({ store: text, ...all }), createIdem(creation), idem.koa({ otherHost: undefined })];
app.post("/d", { config: { idempotency: { newCredential: "execute" } } }, () => "");
IdemModule.forRoot({ store: text, localStore: "allow", scope: (req) => req.user.id });
(await idem.once(wholeJob, () => new Date())) satisfies string;
createIdem({ store: text, defaults: "0.5" });
// @ts-expect-error
createIdem({ store: text, defaults: "off" });
// @ts-expect-error
createIdem({ store: text, scope: (req: { id: string }) => req.id }).guard({ label: (req) => req.name });
// @ts-expect-error
idem.guard({ otherHost: "sometimes" });
// @ts-expect-error
idem.guard({ colour: "red" });

createIdem({ store: "memory:", prometheus, opentelemetry });
IdemModule.forRoot({ store: "memory:", prometheus: { ...prometheus, register: new prometheus.Registry() }, opentelemetry: false });
// @ts-expect-error: the option takes the module.
createIdem({ store: "memory:", prometheus: true });
