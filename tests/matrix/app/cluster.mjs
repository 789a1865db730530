// Keeps two workers of main.mjs running, until SIGTERM.
import cluster from "node:cluster";

let isStopping = false;
cluster.setupPrimary({ exec: "main.mjs" });
cluster.on("exit", (worker, status) => {
  if (status !== 0) process.exitCode = 1;
  if (!isStopping) cluster.fork();
});
process.once("SIGTERM", () => {
  isStopping = true;
  for (const worker of Object.values(cluster.workers)) worker.process.kill();
});
cluster.fork();
cluster.fork();
