// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the health gate for machine operations. @module */

import { TOLERABLE_CHECKS } from "../../../controllers/safety/evidence/checks.ts";
import type { Reader } from "../../../lib/cosi/reader.ts";
import { refOf, type ResourceType } from "../../../lib/cosi/resource.ts";
import { decoded, listResources, peekResource } from "../../../lib/cosi/typed.ts";
import type { OutcomeBaseline } from "../../../proto/gen/batuta/rollout_pb.ts";
import { type Operation, refusal } from "./operation.ts";
import { type StabilityCheck } from "../../../controllers/rollout/gate/preflight.ts";
import { baselineOf } from "../../../controllers/safety/evidence/outcomes.ts";

/** Lets the health gate read the server's state. */
export function healthReaderOf({ state }: Operation): Reader<ResourceType> {
  return {
    find: (type, key) => peekResource(state, type, key),
    get: async (type, key) => decoded(type, await state.get(refOf(type, key))),
    list: (type, selection) => listResources(state, type, selection?.labels),
  };
}

/** Runs the health gate once. The gate tracks the stabilization period across calls. */
export async function checkHealth(
  operation: Operation,
  checkStability: StabilityCheck,
  failedBefore: readonly string[],
  baseline: OutcomeBaseline | undefined,
): Promise<
  { passed: boolean; reason: string; failing: string[]; baseline: OutcomeBaseline | undefined }
> {
  const { id, cluster, call: { signal } } = operation;
  if (cluster === undefined) throw refusal(operation, "it is in no cluster");
  const reader = healthReaderOf(operation);
  const tolerated = TOLERABLE_CHECKS.filter((check) => failedBefore.includes(check));
  const question = { call: "reboot", tolerated, baseline: baseline ?? "new" } as const;
  const { evidence, observation: { findings }, verdict: { isPassed, reason } } =
    await checkStability(id, question, reader, signal);
  return {
    passed: isPassed,
    reason,
    failing: findings.map(({ check }) => check),
    baseline: baseline === undefined ? baselineOf(evidence) : undefined,
  };
}
