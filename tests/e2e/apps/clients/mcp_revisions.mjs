// A server of MCP's SDK 2, which speaks both revisions, and clients of SDK 1 and 2. It answers in JSON at /json.
import { once } from "node:events";

import * as sdk2 from "@modelcontextprotocol/client";
import { toNodeHandler } from "@modelcontextprotocol/node";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";
import { McpServer, UrlElicitationRequiredError, createMcpHandler, inputRequired } from "@modelcontextprotocol/server";
import { z } from "zod";

import { listen, obey } from "./commands.mjs";

const effects = [];
const seen = new Set();
const isFirst = (key) => !seen.has(key) && Boolean(seen.add(key));
let finish;

async function charge({ key, amount, then }, { mcpReq }) {
  const progressToken = mcpReq._meta?.progressToken;
  if (progressToken !== undefined) await mcpReq.notify({ method: "notifications/progress", params: { progressToken, progress: 1 } });
  if (["confirm", "expire"].includes(then) && !mcpReq.inputResponses?.sure) {
    const sure = inputRequired.elicit({ message: "Sure?", requestedSchema: { type: "object", properties: {} } });
    return inputRequired({ inputRequests: { sure }, requestState: then === "expire" && isFirst(key) ? "expired" : "asked" });
  }
  if (then === "poll" && mcpReq.requestState() !== "xx") return inputRequired({ requestState: `${mcpReq.requestState() ?? ""}x` });
  if (then === "visit" && isFirst(key)) {
    throw new UrlElicitationRequiredError([{ mode: "url", elicitationId: "1", url: "https://bank.example/", message: "Log in." }]);
  }
  if (then === "busy" && isFirst(key)) return { content: [], isError: true, _meta: { nothingDone: true } };
  if (then === "hold") {
    await Promise.race([once(mcpReq.signal, "abort"), new Promise((resolve) => (finish = resolve))]);
    if (mcpReq.signal.aborted) {
      effects.push([key, "stopped"]);
      return { content: [] };
    }
  }
  const text = `charge ${effects.push([key, amount])}`;
  return { content: [{ type: "text", text }], isError: then === "fail", structuredContent: then === "list" ? [amount] : undefined };
}

function verify(state) {
  if (state === "expired") throw new Error(state);
}

function newServer() {
  const server = new McpServer({ name: "payments", version: "1" }, { requestState: { verify } });
  server.registerTool("charge", { inputSchema: z.object({ key: z.string(), amount: z.number(), then: z.string().optional() }) }, charge);
  return server;
}

async function connect(url, kind, canConfirm) {
  const sdk = kind === "sdk1" ? { Client, StreamableHTTPClientTransport } : sdk2;
  const client = new sdk.Client({ name: "shop", version: "1" }, {
    capabilities: canConfirm ? { elicitation: { form: {}, url: {} } } : {},
    versionNegotiation: { mode: kind === "sdk2" ? { pin: "2026-07-28" } : "legacy" },
  });
  if (kind === "sdk2" && canConfirm) client.setRequestHandler("elicitation/create", () => ({ action: "accept", content: {} }));
  await client.connect(new sdk.StreamableHTTPClientTransport(new URL(url)));
  return client;
}

const [json, events] = ["json", "sse"].map((responseMode) => toNodeHandler(createMcpHandler(newServer, { responseMode })));
const port = await listen((request, response) => (request.url === "/json" ? json : events)(request, response));

await obey({
  port: () => port,
  effects: ({ key }) => effects.filter(([each]) => each === key).map(([, effect]) => effect),
  finish: () => finish(),
  async charge({ url, kind = "sdk2", canConfirm = true, cancel, ...input }) {
    const client = await connect(url, kind, canConfirm);
    const canceller = new AbortController();
    const options = kind === "sdk2" ? { signal: canceller.signal, onprogress: () => cancel && canceller.abort() } : undefined;
    const result = await client.callTool({ name: "charge", arguments: input }, options);
    return { text: result.content[0]?.text, failed: Boolean(result.isError) };
  },
});
