// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The upstream suites of the state, for states and for controllers, against a started server.
 *
 * @module
 */

import { deepStrictEqual } from "node:assert/strict";
import { compileGoTests } from "../support/go_program.ts";
import { hasProgram } from "../support/lab_server.ts";
import { WITH_FULL_TIER } from "../support/full_tier.ts";

const SERVER = new URL("../support/state_server.ts", import.meta.url).pathname;

/** The number of tests in each suite. The controller suite runs with and without a cache. */
const STATE_TESTS = 24;
const RUNTIME_TESTS = 28;

const MISSING_ETCD = hasProgram("etcd", "--version") ? "" : " (skipped: etcd is not installed)";
const MISSING_GO = hasProgram("go", "version") ? "" : " (skipped: go is not installed)";

/**
 * One upstream test writes the time in whole seconds once a second, and wants to read one that is
 * less than a second old. It cannot pass when its ticks happen to fall just before a full second.
 */
function isMissedSecond(text: string): boolean {
  return text.includes("counter wasn't increased") && text.match(/Error Trace:/g)?.length === 1;
}

/** Runs one suite on one store and returns how many of its tests passed. */
async function runSuite(test: string, store: string, tries = 3): Promise<number> {
  const server = [Deno.execPath(), "run", "-A", "--no-check", SERVER, "--store", store];
  const { code, stdout } = await new Deno.Command(await compileGoTests("conformance"), {
    args: ["-test.run", `^${test}$`, "-test.v", "-test.timeout=10m"],
    env: { BATUTA_SERVER: JSON.stringify(server) },
    stderr: "inherit",
  }).output();
  const text = new TextDecoder().decode(stdout);
  if (tries > 1 && isMissedSecond(text)) return await runSuite(test, store, tries - 1);
  if (code !== 0) throw new Error(`The suite ${test} failed on ${store}:\n${text}`);
  const depth = test === "TestState" ? 1 : 2;
  const passed = new RegExp(`^${" ".repeat(4 * depth)}--- PASS`, "gm");
  return text.match(passed)?.length ?? 0;
}

for (const store of ["sqlite", ...WITH_FULL_TIER ? ["memory", "kv", "etcd"] : []]) {
  const missing = MISSING_GO || (store === "etcd" ? MISSING_ETCD : "");
  Deno.test({
    name: `the upstream suites pass on ${store}, with and without a controller cache${missing}`,
    ignore: missing !== "",
    // The suites mostly wait, so they run in parallel.
    fn: async () => {
      const passed = await Promise.all(
        ["TestState", "TestRuntime"].map((test) => runSuite(test, store)),
      );
      deepStrictEqual(passed, [STATE_TESTS, RUNTIME_TESTS]);
    },
  });
}
