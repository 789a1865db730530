// The official clients of OpenAI and Stripe, and one of Azure's, which sends repeatable requests.
import { RoomsClient } from "@azure/communication-rooms";
import OpenAI from "openai";
import Stripe from "stripe";

import { obey } from "./commands.mjs";

const openai = ({ port, key, retries = 2 }) =>
  new OpenAI({ baseURL: `http://127.0.0.1:${port}`, apiKey: "test", maxRetries: retries, defaultHeaders: { "Idempotency-Key": key } });

await obey({
  async chat(options) {
    let text = "";
    for await (const chunk of await openai(options).chat.completions.create({ model: "test", messages: [], stream: true })) {
      text += chunk.choices[0].delta.content;
    }
    return text;
  },
  image: async ({ prompt = "a cat", ...options }) => (await openai(options).images.generate({ prompt })).data[0].b64_json.length,
  async room({ port }) {
    return (await new RoomsClient(`http://127.0.0.1:${port}`, { key: "dGVzdA==" }, { allowInsecureConnection: true }).createRoom()).id;
  },
  async remove({ port, key, version }) {
    const stripe = new Stripe("sk_test_alice", { host: "127.0.0.1", port, protocol: "http" });
    const resource = version === 2 ? stripe.v2.core.eventDestinations : stripe.customers;
    return "idempotent-replayed" in (await resource.del("id_1", {}, { idempotencyKey: key })).lastResponse.headers;
  },
});
