// The official MCP client for Node. mcp_client.py describes its arguments, input and output.
import { createInterface } from "node:readline";

import { Client, SdkErrorCode } from "@modelcontextprotocol/client";
import { StdioClientTransport } from "@modelcontextprotocol/client/stdio";

const [command, ...args] = process.argv.slice(2);
const client = new Client({ name: "test", version: "1.0.0" });
await client.connect(new StdioClientTransport({ command, args, env: process.env }));

async function pay(payment, seconds) {
  try {
    const { isError, content } = await client.callTool({ name: "pay", arguments: payment }, { timeout: seconds * 1000 });
    return (isError ? "error: " : "") + content.map((part) => part.text).join("");
  } catch (error) {
    return error.code === SdkErrorCode.RequestTimeout ? "timeout" : `protocol error: ${error}`;
  }
}

for await (const line of createInterface({ input: process.stdin })) {
  const [seconds, calls] = JSON.parse(line);
  const seen = await Promise.all(calls.map((payment) => pay(payment, seconds)));
  // Make one more round trip, so that the server has read the cancellations of any calls that timed out.
  await client.listTools();
  console.log(JSON.stringify(seen));
}
await client.close();
