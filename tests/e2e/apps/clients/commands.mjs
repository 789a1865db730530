// Runs the command on each line of input, [NAME, OPTIONS] in JSON, and prints a line with its result or its error.
import { once } from "node:events";
import { createServer } from "node:http";
import { createInterface } from "node:readline";

export async function listen(handler) {
  const server = createServer(handler).listen(0, "127.0.0.1");
  await once(server, "listening");
  return server.address().port;
}

export async function obey(commands) {
  for await (const line of createInterface({ input: process.stdin })) {
    const [name, options] = JSON.parse(line);
    const deadline = setTimeout(() => process.exit(1), 60000);
    let result;
    try {
      result = await commands[name](options);
    } catch (error) {
      const { message, code, data } = error;
      result = { error: error.constructor.name, status: error.status ?? error.statusCode, message, code, data };
    }
    clearTimeout(deadline);
    console.log(JSON.stringify(result ?? null));
  }
  process.exit();
}
