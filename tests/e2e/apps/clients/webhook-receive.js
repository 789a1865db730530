// A receiver that verifies with the standardwebhooks package. It prints its port, then each event's type.
// For each event it reads a status from standard input, and answers with that.
//
// Usage: node webhook-receive.js SECRET
const http = require('node:http');
const readline = require('node:readline');
const { text } = require('node:stream/consumers');
const { Webhook } = require('standardwebhooks');

const webhook = new Webhook(process.argv[2]);
const statuses = readline.createInterface({ input: process.stdin }).on('close', () => process.exit())[Symbol.asyncIterator]();

const server = http.createServer(async (request, response) => {
  try {
    console.log(webhook.verify(await text(request), request.headers).type);
    response.statusCode = Number((await statuses.next()).value);
  } catch {
    response.statusCode = 401;
  }
  response.end();
}).listen(0, '127.0.0.1', () => console.log(String(server.address().port)));
