// A server and the browser's clients of connect-es, for Connect and gRPC-Web.
// A request holds the status with which its key's first execution fails. A response holds the number of the execution.
import { create, createFileRegistry } from "@bufbuild/protobuf";
import { FileDescriptorProtoSchema, file_google_protobuf_wrappers } from "@bufbuild/protobuf/wkt";
import { ConnectError, createClient } from "@connectrpc/connect";
import { connectNodeAdapter } from "@connectrpc/connect-node";
import { createConnectTransport, createGrpcWebTransport } from "@connectrpc/connect-web";

import { listen, obey } from "./commands.mjs";

const types = { inputType: ".google.protobuf.Int32Value", outputType: ".google.protobuf.Int32Value" };
const Bank = createFileRegistry(create(FileDescriptorProtoSchema, {
  name: "bank.proto",
  syntax: "proto3",
  dependency: ["google/protobuf/wrappers.proto"],
  service: [{ name: "Bank", method: [{ name: "Charge", ...types }, { name: "Watch", serverStreaming: true, ...types }] }],
}), () => file_google_protobuf_wrappers).getService("Bank");

const counts = new Map();

function charge({ value }, { requestHeader }) {
  const key = requestHeader.get("Idempotency-Key");
  counts.set(key, (counts.get(key) ?? 0) + 1);
  if (value && counts.get(key) === 1) throw new ConnectError("from the bank", value);
  return { value: counts.get(key) };
}

async function* watch(request, context) {
  yield charge(request, context);
}

const port = await listen(connectNodeAdapter({ routes: (router) => router.service(Bank, { charge, watch }) }));

await obey({
  port: () => port,
  async call({ url, protocol, binary, stream, key, status }) {
    const transport = protocol === "connect" ? createConnectTransport : createGrpcWebTransport;
    const client = createClient(Bank, transport({ baseUrl: url, useBinaryFormat: binary }));
    const options = { headers: key ? { "Idempotency-Key": key } : {} };
    if (!stream) return (await client.charge({ value: status }, options)).value;
    let last;
    for await (last of client.watch({ value: status }, options));
    return last.value;
  },
});
