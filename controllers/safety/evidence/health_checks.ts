// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs a cluster's health checks, whatever their form. As guards they answer two questions: may a
 * node go down, and does the data survive the wipe of a node? A guard without an answer refuses.
 *
 * @module
 */

import { codeOf, formatError } from "../../../lib/base/errors.ts";
import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import type { ObjectCheck } from "../../../resources/cluster/health_check_presets.ts";
import type { CheckTimes, Evidence } from "../presets/evidence.ts";
import {
  type HealthCheck,
  type HealthChecks,
  isObjectCheck,
  readHealthChecks,
} from "./check_syntax.ts";
import { evaluateObjects, listOnce } from "./object_checks.ts";
import { type CheckResult, evaluateRequest, PASSED, WITHOUT_API } from "./request_checks.ts";

/** The calls of the health checks. None of them changes anything. */
export type CheckCalls = Pick<KubernetesApi, "list" | "getFromService">;

/** A wipe that is about to happen. `sinceMs` is when the node's drain ended, or it went down. */
export interface Wipe extends CheckTimes {
  /** The names of the node, and of the others that are being wiped. */
  readonly nodes: readonly string[];
}

/**
 * Runs the checks of the annotation before a cordon. Returns why the first one fails, or `undefined`
 * if all pass. `times.sinceMs` is when the last machine came back.
 */
export function runHealthChecks(
  kubernetes: CheckCalls,
  target: KubernetesTarget | undefined,
  checks: HealthChecks,
  signal: AbortSignal,
  times: CheckTimes,
): Promise<string | undefined> {
  const evidence = target && { ...times, list: listOnce(kubernetes, target, signal) };
  return findFailure(
    checks,
    (check) =>
      isObjectCheck(check)
        ? runObjectCheck(check, evidence, signal)
        : evaluateRequest(kubernetes, target, check, signal),
  );
}

/** Returns why the data is not known to survive a wipe. A request says nothing about that. */
export function checkDataSurvives(
  kubernetes: Pick<CheckCalls, "list">,
  target: KubernetesTarget | undefined,
  checks: HealthChecks,
  { nodes, ...times }: Wipe,
  signal: AbortSignal,
): Promise<string | undefined> {
  const evidence = target && { ...times, list: listOnce(kubernetes, target, signal) };
  return findFailure(
    checks,
    (check) => isObjectCheck(check) ? runObjectCheck(check, evidence, signal, nodes) : PASSED,
  );
}

async function findFailure(
  source: HealthChecks,
  run: (check: HealthCheck) => CheckResult | Promise<CheckResult>,
): Promise<string | undefined> {
  const checks = typeof source === "string" ? readHealthChecks(source) : source;
  if (typeof checks === "string") return `the annotation with the health checks ${checks}`;
  for (const check of checks) {
    const result = await run(check);
    if (result.kind === "passed") continue;
    const origin = "isAutomatic" in check
      ? `; the server added this check, and "cluster set --skip-presets" turns it off`
      : "";
    return `health check "${check.name}" fails: ${result.cause}${origin}`;
  }
}

/** Runs a check on Kubernetes objects. Only an abort or a programming error throws. */
export async function runObjectCheck(
  check: ObjectCheck,
  evidence: Evidence | undefined,
  signal: AbortSignal,
  wiped?: Wipe["nodes"],
): Promise<CheckResult> {
  if (evidence === undefined) return WITHOUT_API;
  try {
    const cause = await evaluateObjects(check, evidence, wiped);
    return cause === undefined ? PASSED : { kind: "failed", cause };
  } catch (error) {
    const code = codeOf(error);
    if (code === undefined || signal.aborted) throw error;
    if (code === "notFound" && check.isAutomatic) return PASSED;
    return { kind: code === "notFound" ? "failed" : "unanswered", cause: formatError(error) };
  }
}
