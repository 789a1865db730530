// Runs checks that only give warnings. An error in such a check must not stop the application.
"use strict";
const { warn } = require("./report");

/**
 * Runs a check, and turns its error into a warning. So do not use it for a check that must refuse an unsafe guard.
 * @param {import("../options/options").Settings} settings
 * @param {string} task Completes the sentence "Idem could not ...".
 * @param {() => void} check
 */
function advise(settings, task, check) {
  try {
    check();
  } catch (error) {
    warn(settings, "wrong-form", `Idem could not ${task}, and goes on. Upgrade Idem, or report this error.`, { error });
  }
}

module.exports = { advise };
