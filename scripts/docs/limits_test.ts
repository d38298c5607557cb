// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, throws } from "node:assert/strict";
import { findLimits } from "./limits.ts";

Deno.test("tagged constants and properties are published with their values and units", () => {
  const source = `const HOUR = 3_600_000;
/** Not published. */
const POLL_MS = 5;
/**
 * Lifetime
 * of a login. This sentence is for the reader of the code.
 *
 * @limit Access
 */
export const LOGIN_MS = 8 * HOUR;
const LIMITS = {
  /** One file. @limit Server */
  fileBytes: 4 << 20,
  /** Files. @limit Server */
  files: 10_000,
};
const GRACE_MS = {
  /** An error. @limit Server */
  error: 60_000,
};`;
  deepStrictEqual(findLimits(source), [
    { name: "LOGIN_MS", topic: "Access", description: "Lifetime of a login.", value: "8 hours" },
    { name: "LIMITS.fileBytes", topic: "Server", description: "One file.", value: "4 MiB" },
    { name: "LIMITS.files", topic: "Server", description: "Files.", value: "10,000" },
    { name: "GRACE_MS.error", topic: "Server", description: "An error.", value: "1 minute" },
  ]);
});

Deno.test("a module's tag publishes each commented constant", () => {
  const source = `/**
 * @limits Rollouts
 */

const MINUTE = 60_000;
/** Short, or long. */
export const WAIT_MS = { short: 90_000, long: MINUTE };`;
  deepStrictEqual(findLimits(source), [
    {
      name: "WAIT_MS",
      topic: "Rollouts",
      description: "Short, or long.",
      value: "90 seconds or 1 minute",
    },
  ]);
});

Deno.test("a tag that would publish nothing, or a wrong value, is an error", () => {
  throws(() => findLimits("/** A. @limit Acess */\nconst A = 1;"), /"Acess" is not one of/);
  throws(() => findLimits("/** A. @limit Access */\nconst A = 1 + B;"), /Cannot compute "1 \+ B"/);
  throws(() => findLimits("/** A. @limit Access */\nconst A = IMPORTED;"), /Cannot compute/);
  throws(
    () => findLimits("/** A. @limit Access */\nfunction a() {}"),
    /its constant on the next line/,
  );
});
