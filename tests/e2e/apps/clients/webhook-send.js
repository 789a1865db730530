// Delivers one webhook, signed by the standardwebhooks package, and prints the status or "lost".
//
// Usage: node webhook-send.js URL SECRET ID PAYLOAD AGE     AGE in seconds dates the signature back
const { Webhook } = require('standardwebhooks');

const [url, secret, id, body, age] = process.argv.slice(2);
const date = new Date(Date.now() - 1000 * age);
const headers = {
  'content-type': 'application/json',
  'webhook-id': id,
  'webhook-timestamp': Math.floor(date / 1000),
  'webhook-signature': new Webhook(secret).sign(id, date, body),
};

fetch(url, { method: 'POST', headers, body, signal: AbortSignal.timeout(60000) }).then((response) => response.status, () => 'lost')
  .then((result) => console.log(String(result)));
