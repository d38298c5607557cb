// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why the health checks keep a machine from its budget slot. @module */

import type { Reason } from "../../../lib/base/reason.ts";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";

/** The last run of a KubernetesHealthCheck. */
interface JobResult {
  readonly name: string;
  readonly round: string | undefined;
  readonly isPassed: boolean;
  /** Why it has failed; empty until then. */
  readonly failure: string;
}

/** What the health checks of a cluster have found. */
export interface CheckResults {
  readonly jobs: readonly JobResult[];
  /** The checks on Kubernetes objects; absent if there are none. `due`: they have not run now. */
  readonly objectChecks?: "due" | "passed" | { readonly failure: string } | undefined;
}

interface Waiter {
  readonly purpose: Purpose;
  readonly skipsJobs?: boolean;
}

function checkFailed({ purpose }: Waiter, message: string): Reason {
  return purpose === Purpose.UPGRADE
    ? UpgradeReason.UpgradeCheckFailed(message)
    : DisruptionReason.HealthCheckFailed(message);
}

/** Why the checks on Kubernetes objects do not admit the machine. */
export function whyObjectsFail(
  candidate: Waiter,
  { objectChecks }: CheckResults,
): Reason | undefined {
  if (objectChecks === undefined || objectChecks === "passed") return undefined;
  return objectChecks === "due"
    ? DisruptionReason.WaitingForHealthChecks("the health checks are running")
    : checkFailed(candidate, objectChecks.failure);
}

/** Why the Jobs of this round do not admit the machine. */
export function whyJobsFail(
  candidate: Waiter,
  round: string,
  { jobs }: CheckResults,
): Reason | undefined {
  const open = jobs.filter((job) => !candidate.skipsJobs && !(job.round === round && job.isPassed))
    .map((job) => ({ name: job.name, failure: job.round === round ? job.failure : "" }));
  if (open.length === 0) return undefined;
  const message = open.map(({ name, failure }) =>
    `health check "${name}" ${failure === "" ? "is running" : `fails: ${failure}`}`
  ).join("; ");
  return open.some(({ failure }) => failure !== "")
    ? checkFailed(candidate, message)
    : DisruptionReason.WaitingForHealthChecks(message);
}
