// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs a health check for its status. @module */

import { create } from "@bufbuild/protobuf";
import {
  type HealthCheckStatus,
  HealthCheckStatus_Result as Result,
  HealthCheckStatusSchema,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { keyOfCheck } from "./check_syntax.ts";
import { MAX_MESSAGE_LENGTH } from "./checks.ts";
import { queryWaitMsOf } from "./sampling.ts";
import { askCheckBriefly, type CheckPorts, type CheckQuestion } from "./shared_checks.ts";

const RESULTS = { passed: Result.PASSED, failed: Result.FAILED, unanswered: Result.UNANSWERED };

/** Only an abort throws. */
export async function readCheckStatus(
  ports: CheckPorts,
  question: Pick<CheckQuestion, "cluster" | "target" | "check">,
  signal: AbortSignal,
): Promise<HealthCheckStatus> {
  const { result, sampling } = await askCheckBriefly(ports, {
    ...question,
    sinceMs: 0,
    maxAgeMs: 0,
  }, signal);
  const message = result.kind === "passed" ? result.detail ?? "" : result.cause;
  return create(HealthCheckStatusSchema, {
    name: question.check.name,
    key: keyOfCheck(question.check),
    result: RESULTS[result.kind],
    message: message.slice(0, MAX_MESSAGE_LENGTH),
    warning: sampling?.interval.problem ?? "",
    waitSeconds: sampling ? Math.ceil(queryWaitMsOf(sampling) / 1_000) : 0,
  });
}
