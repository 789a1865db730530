// Creates charges with Stripe's client, all at once, and prints a line of JSON for each as it ends.
//
// Usage: node stripe-charge.js PORT RETRIES KEY AMOUNT...     with an empty KEY, the client makes one
const Stripe = require('stripe');

const [port, retries, key, ...amounts] = process.argv.slice(2);
const stripe = new Stripe(process.env.TEST_STRIPE_KEY ?? 'sk_test_alice', { host: '127.0.0.1', port, protocol: 'http', maxNetworkRetries: Number(retries) });

Promise.all(amounts.map((amount) => stripe.charges.create({ amount, currency: 'eur' }, { idempotencyKey: key || undefined }).then(
  (charge) => ({ id: charge.id ?? null, replayed: 'idempotent-replayed' in charge.lastResponse.headers }),
  (error) => ({ error: error.type, status: error.statusCode, code: error.code }),
).then((result) => console.log(JSON.stringify(result))))).then(() => process.exit());
setTimeout(() => process.exit(1), 60000).unref();
