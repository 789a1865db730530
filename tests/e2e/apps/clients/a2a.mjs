// An agent and its client, both of A2A's official SDK. The agent numbers its answers to each message.
import { AgentCard, Message, SendMessageRequest } from "@a2a-js/sdk";
import { Client, JsonRpcTransportFactory, RestTransportFactory } from "@a2a-js/sdk/client";
import { AgentEvent, DefaultRequestHandler, InMemoryTaskStore } from "@a2a-js/sdk/server";
import { UserBuilder, jsonRpcHandler, restHandler } from "@a2a-js/sdk/server/express";
import express from "express";

import { listen, obey } from "./commands.mjs";

const EXTENSION = "urn:example:payments";
const legacyCompat = { enabled: true };
const card = (url, versions) => AgentCard.fromJSON({
  capabilities: { streaming: true, extensions: [{ uri: EXTENSION, required: true }] },
  supportedInterfaces: versions.flatMap((protocolVersion) => ["JSONRPC", "HTTP+JSON"].map((protocolBinding) => ({ url, protocolBinding, protocolVersion }))),
});

const counts = new Map();
const requestHandler = new DefaultRequestHandler(card("http://127.0.0.1/", ["1.0", "0.3"]), new InMemoryTaskStore(), {
  async execute({ userMessage: { messageId } }, bus) {
    counts.set(messageId, (counts.get(messageId) ?? 0) + 1);
    bus.publish(AgentEvent.message(Message.fromJSON({ messageId: `answer ${counts.get(messageId)}`, role: "ROLE_AGENT", parts: [{ text: "Paid." }] })));
    bus.finished();
  },
});
const options = { requestHandler, legacyCompat, userBuilder: UserBuilder.noAuthentication };
const port = await listen(express().use("/rpc", jsonRpcHandler(options)).use("/rest", restHandler(options)));
let client;

await obey({
  port: () => port,
  async connect({ url, version }) {
    const factory = url.endsWith("/rest") ? new RestTransportFactory() : new JsonRpcTransportFactory({ legacyCompat });
    client = new Client(await factory.create(url, card(url, [version])), card(url, [version]));
  },
  task: () => client.getTask({ id: "none" }),
  async send({ key, stream, text = "Pay 5.", extension = true }) {
    const request = SendMessageRequest.fromJSON({ message: { messageId: key, role: "ROLE_USER", parts: [{ text }] } });
    const serviceParameters = extension ? { "A2A-Extensions": EXTENSION } : {};
    if (!stream) return (await client.sendMessage(request, { serviceParameters })).messageId;
    let last;
    for await (last of client.sendMessageStream(request, { serviceParameters }));
    return last.payload.value.messageId;
  },
});
