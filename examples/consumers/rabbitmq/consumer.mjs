// Settles each sale of a RabbitMQ queue once. docs/packages/consumers.md explains it.
import { setTimeout as sleep } from "node:timers/promises";
import amqp from "amqplib";
import { IdemError } from "idem-middleware";
import { idem, settle } from "./sale.mjs";

const { AMQP_URL, QUEUE } = process.env;
const PAUSE_MS = 5000;

const connection = await amqp.connect(AMQP_URL);
connection.on("error", console.error);
const channel = await connection.createChannel();
channel.on("error", console.error);

// Without a queue for dead letters, RabbitMQ drops a rejected message.
await channel.assertQueue(`${QUEUE}-dead`, {
  arguments: { "x-queue-type": "quorum", "x-delivery-limit": -1 },
});
await channel.assertQueue(QUEUE, {
  deadLetterExchange: "",
  deadLetterRoutingKey: `${QUEUE}-dead`,
  arguments: {
    "x-queue-type": "quorum",
    "x-delivery-limit": 20,
    "x-dead-letter-strategy": "at-least-once",
    "x-overflow": "reject-publish", // That strategy needs this.
  },
});
await channel.prefetch(10);

/** @type {Set<Promise<void>>} */
const running = new Set();
let isStopping = false;

/**
 * At a stop, a message without an answer goes back to the queue.
 * @param {amqp.ConsumeMessage} message
 */
async function receive(message) {
  while (!isStopping) {
    try {
      await settle(JSON.parse(message.content.toString()));
    } catch (error) {
      console.error(error);
      const isRefusal = error instanceof IdemError;
      if (isRefusal && !error.isTemporary) {
        return channel.reject(message, false); // It becomes a dead letter.
      }
      await sleep(PAUSE_MS);
      // Waiting for another worker or for the store uses up no delivery.
      if (isRefusal) continue;
      return channel.reject(message, true); // It is delivered again.
    }
    return channel.ack(message);
  }
}

/**
 * Lets the running jobs finish, because an exit would leave them in doubt.
 * @param {number} exitCode
 */
async function stop(exitCode) {
  if (isStopping) return;
  isStopping = true;
  console.log("stopping");
  await Promise.all(running);
  await channel.close().catch(console.error);
  await connection.close().catch(console.error);
  await idem.close();
  process.exit(exitCode);
}

process.on("SIGTERM", () => stop(0));
process.on("SIGINT", () => stop(0));
channel.on("close", () => stop(1)); // Let your supervisor start it again.

await channel.consume(QUEUE, (message) => {
  if (message === null) return stop(1); // The queue was deleted.
  // ack() throws on a lost connection, which must not end the other jobs.
  const task = receive(message)
    .catch(console.error)
    .finally(() => running.delete(task));
  running.add(task);
});
