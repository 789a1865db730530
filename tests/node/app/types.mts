// What users write in TypeScript. It is compiled, and never run.
import fastify from "fastify";
import { Idem } from "idem-middleware";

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
