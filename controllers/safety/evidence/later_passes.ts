// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Remembers with which machines a cluster's health checks have last passed. A machine that had left
 * by then explains no later failure. After a restart of the server it does again, which blames no patch.
 *
 * @module
 */

import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import type { HealthCheckBaseline } from "../../../proto/gen/batuta/rollout_pb.ts";
import type { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { baselineOfChecks, countInService, UNNOTICED_MS } from "./check_outcomes.ts";
import type { CheckPorts } from "./shared_checks.ts";

/** The checks that have just passed. */
export interface Pass {
  readonly cluster: string;
  readonly keys: readonly string[];
  readonly listMembers: () => Promise<readonly Resource<typeof ClusterMachineStatus>[]>;
}

interface Passes {
  /** The checks have had the time to notice every machine that it lacks. */
  readonly settled: HealthCheckBaseline | undefined;
  readonly recent: HealthCheckBaseline;
}

const PASSES = new WeakMap<CheckPorts["kubernetes"], Map<string, Passes>>();

async function baselineOf(
  { keys, listMembers }: Pass,
  nowMs: number,
): Promise<HealthCheckBaseline> {
  return {
    ...baselineOfChecks([], { earlier: [], boot: "", nowMs }),
    ...countInService(await listMembers(), nowMs),
    passed: [...keys],
  };
}

/** Notes a pass in an observation. It speaks only for the machines that left some time before it. */
export async function noteObservedPass(
  { kubernetes, clock }: CheckPorts,
  pass: Pass,
): Promise<void> {
  const passes = PASSES.getOrInsertComputed(kubernetes, () => new Map());
  const [earlier, nowMs] = [passes.get(pass.cluster)?.recent, clock.nowMs()];
  if (earlier !== undefined && Math.abs(nowMs - instantMs(earlier.time)) < UNNOTICED_MS) return;
  const recent = await baselineOf(pass, nowMs);
  passes.set(pass.cluster, { settled: earlier && { ...earlier, passed: recent.passed }, recent });
}

/** Notes the pass that lets a machine go down. It counts at once, as a baseline does. */
export async function noteAdmission({ kubernetes, clock }: CheckPorts, pass: Pass): Promise<void> {
  const recent = await baselineOf(pass, clock.nowMs());
  PASSES.getOrInsertComputed(kubernetes, () => new Map())
    .set(pass.cluster, { settled: recent, recent });
}

/** The latest baseline in which these checks have passed: `before`, or a later one. */
export function findLastPass(
  { kubernetes }: CheckPorts,
  { cluster, keys }: Pick<Pass, "cluster" | "keys">,
  before: HealthCheckBaseline,
): HealthCheckBaseline {
  const later = PASSES.get(kubernetes)?.get(cluster)?.settled;
  const isLater = later !== undefined && instantMs(later.time) > instantMs(before.time);
  return isLater && keys.every((key) => later.passed.includes(key)) ? later : before;
}
