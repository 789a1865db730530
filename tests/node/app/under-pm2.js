// Runs the workers of service.js under PM2, in the foreground. SIGHUP reloads them, as a deployment does.
"use strict";
// Without the last two, PM2 asks its makers' server for a newer version.
Object.assign(process.env, { PM2_HOME: "pm2", PM2_DISCRETE_MODE: "1", PM2_DISABLE_VERSION_CHECK: "1" });
const pm2 = require("pm2");

const { workers, killTimeout } = JSON.parse(process.argv[2]);
const app = {
  name: "service", script: require.resolve("./service.js"), args: [process.argv[2]], cwd: process.cwd(),
  exec_mode: "cluster", instances: workers, kill_timeout: killTimeout, output: "log", error: "log", merge_logs: true,
};

function check(error) {
  if (error) throw error;
}

pm2.connect(true, (error) => {
  check(error);
  pm2.start(app, check);
});
process.on("SIGHUP", () => pm2.reload(app.name, (error) => {
  check(error);
  console.log("reloaded");
}));
