// An MCP server on the official SDK, with sessions. It answers in JSON at /json, and in event streams elsewhere.
// GET /executions lists the keys that it has executed. GET /open lets the calls go on that wait with "hold".
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";

import { McpServer } from "@modelcontextprotocol/sdk/server/mcp.js";
import { StreamableHTTPServerTransport } from "@modelcontextprotocol/sdk/server/streamableHttp.js";
import { EmptyResultSchema } from "@modelcontextprotocol/sdk/types.js";
import { z } from "zod";

const executions = [];
const sessions = new Map();
const held = [];

async function charge({ key, amount, then }, { _meta, signal, sendNotification, sendRequest }) {
  const number = executions.push(key);
  if (_meta?.progressToken !== undefined) {
    await sendNotification({ method: "notifications/progress", params: { progressToken: _meta.progressToken, progress: 1 } });
  }
  if (then === "hold") await new Promise((resolve) => held.push(resolve));
  if (then === "linger" && !signal.aborted) await once(signal, "abort");
  if (then === "ping") await sendRequest({ method: "ping" }, EmptyResultSchema);
  if (then === "throw") throw new Error(`charge ${number} was declined`);
  return { content: [{ type: "text", text: `charge ${number} of ${amount}` }] };
}

async function newSession(enableJsonResponse) {
  const server = new McpServer({ name: "payments", version: "1" });
  const transport = new StreamableHTTPServerTransport({
    enableJsonResponse,
    sessionIdGenerator: randomUUID,
    onsessioninitialized: (id) => sessions.set(id, transport),
  });
  server.registerTool("charge", { inputSchema: { key: z.string().optional(), amount: z.number(), then: z.string().optional() } }, charge);
  await server.connect(transport);
  return transport;
}

createServer(async (request, response) => {
  if (request.url === "/open") held.splice(0).forEach((resolve) => resolve());
  if (request.url === "/open" || request.url === "/executions") return response.end(JSON.stringify(executions));

  const body = request.method === "POST" ? await json(request) : undefined;
  const { key, then } = body?.params?.arguments ?? {};
  if (then === "500" || then === "crash") {
    executions.push(key);
    return then === "crash" ? request.socket.destroy() : response.writeHead(500).end("the ledger is broken");
  }
  const id = request.headers["mcp-session-id"];
  const transport = id === undefined ? await newSession(request.url === "/json") : sessions.get(id);
  await transport.handleRequest(request, response, body);
}).listen(process.env.PORT, "127.0.0.1");
