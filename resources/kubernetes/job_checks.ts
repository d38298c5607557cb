// SPDX-License-Identifier: AGPL-3.0-or-later

/** The last result of each health check that runs as a Job, and its wording. @module */

import { oneLine } from "../../lib/base/words.ts";
import type { SpecOf } from "../../lib/cosi/resource.ts";
import { KubernetesHealthCheckStatusSpec_State as State } from "../../proto/gen/omni/specs_pb.ts";
import type { KubernetesHealthCheckStatus } from "./health_check.ts";

/** A KubernetesHealthCheck with its last result. */
export interface JobCheck {
  readonly name: string;
  /** Differs from the key of every other kind of check. */
  readonly key: string;
  /** Absent when nothing waits for the Job any more. */
  readonly round: string | undefined;
  readonly isPassing: boolean;
  /** Why the last run failed, also while the Job runs again; otherwise empty. */
  readonly failure: string;
}

const MAX_FAILURE_LENGTH = 200;

/** Reads the status of a check. */
export function jobCheckOf(
  name: string,
  status: SpecOf<typeof KubernetesHealthCheckStatus> | undefined,
): JobCheck {
  const { state, checkRound: round, output = "", error = "" } = status ?? {};
  return {
    name,
    key: `job/${name}`,
    round,
    isPassing: state === State.PASSED,
    failure: output || error,
  };
}

/** Such as `"ceph" passed in its last run`. */
export function describeJobCheck({ name, round, isPassing, failure }: JobCheck): string {
  if (isPassing) return `"${name}" passed in its last run`;
  if (failure !== "") {
    return `"${name}" failed in its last run: ${oneLine(failure).slice(0, MAX_FAILURE_LENGTH)}`;
  }
  return `"${name}" ${round === undefined ? "has no result yet" : "is running"}`;
}
