// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs Batuta from its sources on the Deno runtime that npm installed.
 * Libraries are downloaded at the first start. The package has no install script, because with one,
 * npm 11 leaves a broken link after a global installation from Git.
 *
 * @module
 */

import { spawn } from "node:child_process";
import { createRequire } from "node:module";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { PERMISSIONS } from "../../cli/runtime_flags.js";

/** The path of Deno. The `deno` package installs the binary for this platform. */
function findRuntime() {
  try {
    return createRequire(import.meta.url)("deno/install_api.cjs").runInstall();
  } catch (error) {
    const reason = error instanceof Error ? error.message.split("\n", 1)[0] : String(error);
    console.error(
      `batuta: Cannot find the runtime for ${process.platform} ${process.arch}: ${reason}. ` +
        "Install again without --omit=optional",
    );
    process.exit(1);
  }
}

/**
 * Runs the command line after the given words. Each command of the package has its own script,
 * because on Windows npm starts it through a batch file, which hides the command's name.
 *
 * @param {readonly string[]} words
 */
export function launch(words) {
  const [program, config] = ["main.ts", "deno.json"].map((name) =>
    fileURLToPath(new URL(`../../${name}`, import.meta.url))
  );
  const runtime = ["run", "--quiet", `--config=${config}`, ...PERMISSIONS];
  const child = spawn(findRuntime(), [...runtime, program, ...words, ...process.argv.slice(2)], {
    stdio: "inherit",
    env: { ...process.env, DENO_NO_UPDATE_CHECK: "1" },
  });
  // The child receives Ctrl-C of a terminal directly, and on Windows every signal: there, forwarding
  // one would kill it at once.
  const isWindows = process.platform === "win32";
  for (
    const signal of /** @type {const} */ (["SIGINT", isWindows ? "SIGBREAK" : "SIGTERM", "SIGHUP"])
  ) {
    process.on(
      signal,
      () => isWindows || signal === "SIGINT" && process.stdin.isTTY || child.kill(signal),
    );
  }
  child.on("error", (error) => {
    console.error(`batuta: Cannot start the runtime: ${error.message}`);
    process.exit(1);
  });
  child.on("exit", (code, signal) => {
    if (signal === null) process.exit(code ?? 1);
    process.removeAllListeners(signal);
    process.kill(process.pid, signal);
  });
}
