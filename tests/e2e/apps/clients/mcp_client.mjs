// Clients of the official SDK. Each line of input is a command, and each line of output the result of one.
// They reach the gateway at PORT through a relay, which can lose an answer.
import { connect, createServer } from "node:net";
import { once } from "node:events";
import { createInterface } from "node:readline";

import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";

let loseNext = false;
const relay = createServer((near) => {
  const far = connect(process.env.PORT, "127.0.0.1");
  let lose = false;
  near.on("data", (data) => {
    if (data.includes("tools/call")) [lose, loseNext] = [loseNext, false];
    far.write(data);
  });
  far.on("data", (data) => (lose ? near.resetAndDestroy() : near.write(data)));
  for (const [one, other] of [[near, far], [far, near]]) one.on("error", () => {}).on("close", () => other.end());
}).listen(0, "127.0.0.1");
await once(relay, "listening");

const clients = [];
const commands = {
  async connect({ path }) {
    const client = new Client({ name: "shop", version: "1" });
    const transport = new StreamableHTTPClientTransport(new URL(`http://127.0.0.1:${relay.address().port}${path}`));
    const state = { client, transport, errors: [], pings: 0 };
    client.onerror = (error) => state.errors.push(error.message);
    transport.onmessage = (message) => (state.pings += message.method === "ping");
    await client.connect(transport);
    return clients.push(state) - 1;
  },
  tools: async (_, { client }) => (await client.listTools()).tools.map((tool) => tool.name),
  async charge({ input, lose, progress }, { client }) {
    const steps = [];
    loseNext = Boolean(lose);
    const canceller = new AbortController();
    const onprogress = (step) => (progress === "cancel" ? canceller.abort() : steps.push(step.progress));
    const options = { timeout: 30000, signal: canceller.signal, onprogress: progress ? onprogress : undefined };
    const result = await client.callTool({ name: "charge", arguments: input }, undefined, options);
    return { text: result.content[0].text, failed: Boolean(result.isError), steps };
  },
  state: async (_, { transport, errors, pings }) => ({ session: transport.sessionId, errors, pings }),
  // As when the server restarts: the client does not learn of it.
  async expire({ path }, { transport }) {
    const options = { method: "DELETE", headers: { "mcp-session-id": transport.sessionId } };
    return (await fetch(`http://127.0.0.1:${process.env.PORT}${path}`, options)).status;
  },
  end: (_, { transport }) => transport.terminateSession(),
};

for await (const line of createInterface({ input: process.stdin })) {
  const command = JSON.parse(line);
  commands[command.do](command, clients[command.client])
    .catch((error) => ({ error: error.constructor.name, code: error.code, data: error.data, message: error.message }))
    .then((result) => console.log(JSON.stringify(result ?? null)));
}
process.exit();
