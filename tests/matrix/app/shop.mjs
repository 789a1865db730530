// What a Node service has besides the guide's recipes: its work, and an unguarded page. It does not use Idem.
import { randomUUID } from "node:crypto";
import { appendFileSync, existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

export async function visit(request, response) {
  await sleep(20); // Leave the next visitor to another worker.
  return response.send({ pid: process.pid });
}

// A slow order lasts until a little after the server was told to stop.
export async function charge(request, response) {
  const order = request.url.split("?")[1];
  appendFileSync("effects", `${order}\n`);
  if (order.startsWith("slow")) {
    while (!existsSync("stopping")) await sleep(20);
    await sleep(500);
  }
  return response.status(order.startsWith("failing") ? 502 : 201).send({ id: randomUUID() });
}
