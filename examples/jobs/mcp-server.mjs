// An MCP server whose tool pays once for each key. README.md explains it.
import { McpServer } from "@modelcontextprotocol/server";
import { serveStdio } from "@modelcontextprotocol/server/stdio";
import { createIdem, IdemError } from "idem-middleware";
import { z } from "zod";

const BANK_URL = new URL(process.env.BANK_URL);
const NOT_FINISHED = "Not finished. Call again with the same key.";
const ASK_THE_USER =
  "It may have been paid. Ask the user, and do not try a new key.";

const idem = createIdem({ store: process.env.IDEM_STORE_URI, ttl: "30d" });

// Do not pass the tool's signal to fetch(). The SDK aborts that signal when
// its client times out, which would leave the key in doubt.
async function transfer(payment) {
  const response = await fetch(BANK_URL, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify(payment),
    signal: AbortSignal.timeout(120_000),
  });
  if (!response.ok) throw new Error(`The bank answered ${response.status}`);
  return response.text();
}

async function pay({ idempotency_key: key, ...payment }) {
  try {
    // If the server has several users, add the user's id to the scope.
    const job = { scope: ["jobs", "pay"], key, input: payment };
    const receipt = await idem.once(job, () => transfer(payment));
    return { content: [{ type: "text", text: receipt }] };
  } catch (error) {
    // The SDK would show the error's message to the model. Idem's messages
    // say how to free a key, which a model must not do.
    console.error("The payment %s has no result:", key, error);
    const isTemporary = error instanceof IdemError && error.isTemporary;
    const text = isTemporary ? NOT_FINISHED : ASK_THE_USER;
    return { content: [{ type: "text", text }], isError: true };
  }
}

serveStdio(() => {
  const server = new McpServer({ name: "payments", version: "1.0.0" });
  const description =
    "Pays. Make a random key for each payment, and keep it for every retry.";
  const inputSchema = z.object({
    idempotency_key: z.guid(),
    account: z.string(),
    cents: z.int(),
  });
  server.registerTool("pay", { description, inputSchema }, pay);
  return server;
});
