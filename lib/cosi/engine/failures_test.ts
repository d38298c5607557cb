// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { CodedError } from "../../base/errors.ts";
import { TerminalError } from "../plan.ts";
import { failureReason } from "./failures.ts";

Deno.test("failureReason() classifies by the error code and the number of attempts", () => {
  const down = new CodedError("unavailable", "needs a person");
  const cases = [
    [down, 1, "TargetUnreachable"],
    [new Error("Cannot apply", { cause: down }), 7, "TargetUnreachable"],
    [down, 8, "TargetStillUnreachable"],
    [new CodedError("invalidArgument", "Cannot dial"), 1, "RequestRejected"],
    [new Error("Cannot dial"), 1, "RetryingAfterError"],
    [new Error("Cannot dial"), 8, "RepeatedFailure"],
    [new TerminalError("x"), 1, "ReconcileStopped"],
  ] as const;
  for (const [error, attempt, code] of cases) strictEqual(failureReason(error, attempt).code, code);
});
