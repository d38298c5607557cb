// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { problem } from "../problem.ts";
import { describeRefusal } from "./refusal.ts";

const RUNNING = { signal: new AbortController().signal };

Deno.test("describeRefusal() lists the faults in a text that PostgreSQL can store", () => {
  const error = problem("validation-failed", "Invalid", [{ path: "a\0", message: "is \ud800" }]);
  assert.equal(describeRefusal(RUNNING, error), "Invalid\na\ufffd: is \ufffd");
  assert.equal(describeRefusal(RUNNING, problem("git-unreachable", "No answer")), "No answer");
});

Deno.test("describeRefusal() leaves outages, bugs and failures during a shutdown for a retry", () => {
  for (const error of [new CodedError("unavailable", "Vault is sealed"), new TypeError("a bug")]) {
    assert.throws(() => describeRefusal(RUNNING, error), error);
  }
  const stopping = { signal: AbortSignal.abort(new Error("stopping")) };
  assert.throws(() => describeRefusal(stopping, problem("git-unreachable", "Killed")), /stopping/);
});
