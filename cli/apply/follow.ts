// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Follows a step of the run until it is complete, needs a person, or is interrupted.
 *
 * A server would finish a rollback after its client has given up. A run cannot, so a stop
 * waits for the nodes that are still being changed.
 *
 * @module
 */

import { LOST_MS } from "../../controllers/safety/timers.ts";
import { retryOnConflict } from "../../lib/base/retry.ts";
import { instantMs } from "../../lib/cosi/resource.ts";
import { listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import {
  type ClusterProgress,
  type Operation,
  RolloutBlocker_Kind as Blocker,
} from "../../proto/gen/batuta/progress_pb.ts";
import { RiskVerdict } from "../../proto/gen/batuta/risk_pb.ts";
import { isRollout } from "../../resources/cluster/operation_kinds.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ClusterHookStatus, MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { RiskReason } from "../../resources/reasons/risk.ts";
import { RolloutReason } from "../../resources/reasons/rollout.ts";
import { ClusterRiskStatus, RiskAcknowledgement } from "../../resources/risk/risk.ts";
import { findStopped, isCurrent } from "../ctl/rollout/follow.ts";
import { adaptProgress, adviceOf, withoutServerAdvice } from "./advice.ts";
import { interrupted, pause, stopped } from "./ending.ts";
import { listLateFailures } from "./marker.ts";
import type { Rollout } from "./rollout.ts";

const POLL_MS = 250;
/** The cost of a frame grows with the cluster. */
const FRAME_MS = { least: 1_000, perNode: 40 };
/** A complete rollback or a risk lasts. Any other failure may end by itself, or lead to a rollback. */
const GRACE_MS = { lasting: 3_000, other: 30_000 };
/** A step for which the controllers show no operation has this long to begin or to end. */
const IDLE_MS = 5 * 60_000;
/** A schedule that keeps the maintenance windows closed. */
const NEVER = [{ cron: "0 0 30 2 *", duration: "1m" }];

/** A closed window lets a node finish or roll back. A pause also ends its drain. */
export function hold({ state, cluster: id }: Rollout, how: "window" | "pause"): Promise<void> {
  return retryOnConflict(() => {
    const { spec } = peekResource(state, ClusterMaintenance, id) ?? {};
    const { networkTrial = "", controlPlaneWatch = "", skippedProbes = [] } = spec ?? {};
    const holds = { windows: NEVER, ...how === "pause" && { pause: { reason: "the run ends" } } };
    return putResource(state, ClusterMaintenance, {
      id,
      spec: { networkTrial, controlPlaneWatch, skippedProbes, ...holds },
    });
  });
}

/** The IDs of the controllers' risks exist only in this process, so a user accepts their codes. */
async function acknowledgeRisks({ state, cluster, plan }: Rollout): Promise<void> {
  const { risks = [] } = peekResource(state, ClusterRiskStatus, cluster)?.spec ?? {};
  for (const { id, code, verdict } of risks) {
    if (verdict !== RiskVerdict.UNACKNOWLEDGED || !plan.acceptedCodes.has(code)) continue;
    if (peekResource(state, RiskAcknowledgement, id) !== undefined) continue;
    const labels = { [LABEL_CLUSTER]: cluster };
    await putResource(state, RiskAcknowledgement, { id, spec: {}, labels });
  }
}

function isChanging({ machines }: Operation): boolean {
  return machines.some(({ state, phase }) =>
    phase === "rolling-back" || state === "active" && ["applying", "verifying"].includes(phase)
  );
}

function graceOf({ phase, obstacle }: Operation): number {
  const isLasting = phase === "rolled-back" || Object.hasOwn(RiskReason, obstacle?.code ?? "");
  return isLasting ? GRACE_MS.lasting : GRACE_MS.other;
}

/** Whether the nodes that were taken down are back in service, and their hooks have run. */
export function isBackInService({ state, cluster }: Rollout): boolean {
  return !listResources(state, MachineDisruption).some(({ spec }) => spec.cordoned) &&
    peekResource(state, ClusterHookStatus, cluster) === undefined;
}

/** A fault of a hook belongs to no operation once the last node is back. */
function describeIdle({ blockers, longWaits }: ClusterProgress): string {
  const causes = [...longWaits.map(({ reason }) => reason), ...blockers.map((b) => b.message)];
  return withoutServerAdvice(`the rollout does not advance: ${causes[0] ?? "it names no cause"}`);
}

/** A server only reports these once a set is complete. A run must fail for them. */
function stopForLateFailure({ state, plan, display }: Rollout, nowMs: number): void {
  const late = listLateFailures(state)
    .find(({ decided }) => nowMs - instantMs(decided) >= GRACE_MS.other);
  if (late === undefined) return;
  const name = plan.nodes.find(({ id }) => id === late.machine)?.name;
  display.note(`Next step: ${adviceOf(RolloutReason.PatchSuspected.code)}`);
  throw stopped(`${name} has failed after its health gate: ${late.failure?.summary}`);
}

/** The operations of the run. The hold of an interrupt and an accepted risk are not shown. */
function operationsOf(run: Rollout, progress: ClusterProgress): Operation[] {
  const { risks = [] } = peekResource(run.state, ClusterRiskStatus, run.cluster)?.spec ?? {};
  const isAccepted = (code = ""): boolean =>
    run.plan.acceptedCodes.has(code) &&
    !risks.some((risk) => risk.code === code && risk.verdict === RiskVerdict.REFUSED);
  return adaptProgress(progress).operations.filter(
    ({ kind, phase, obstacle, isDeadlineExceeded }) =>
      isRollout(kind) && phase !== "watching" &&
      (isDeadlineExceeded || !isAccepted(obstacle?.code)),
  );
}

/**
 * Returns once `isDone` holds, and the server's view agrees.
 *
 * @param idleMs How long that may take while no operation is shown.
 * @throws Ending
 */
export async function follow(run: Rollout, isDone: () => boolean, idleMs = IDLE_MS): Promise<void> {
  const { clock, display, marker, plan } = run;
  const frameMs = Math.max(FRAME_MS.least, FRAME_MS.perNode * plan.nodes.length);
  let [shownMs, busyMs, held] = [-Infinity, clock.nowMs(), 0];
  let stop: { readonly sinceMs: number } | undefined;
  let syncing: Promise<unknown> | undefined;
  for (;; await pause(run, POLL_MS)) {
    if (held < run.interrupts()) {
      held = run.interrupts();
      await hold(run, held === 1 ? "window" : "pause");
      shownMs = clock.nowMs();
    }
    await acknowledgeRisks(run);
    // A Kubernetes API that is down must not delay the display.
    syncing ??= marker.sync().finally(() => syncing = undefined);
    const nowMs = clock.nowMs();
    const mayBeDone = isDone() && isBackInService(run);
    if (!mayBeDone && Math.abs(nowMs - shownMs) < frameMs) continue;
    shownMs = nowMs;
    const progress = await run.describe();
    const all = operationsOf(run, progress);
    const operations = all.filter(({ phase }) => held === 0 || phase !== "paused");
    display.show({ ...progress, operations });
    const isGated = progress.blockers.some(({ kind }) => kind === Blocker.HEALTH_GATE);
    if (mayBeDone && all.length === 0 && isCurrent(progress) && !isGated) {
      await marker.sync();
      if (stop) await run.note({ stop: undefined });
      return;
    }
    if (all.length > 0) busyMs = nowMs;
    else stopForLateFailure(run, nowMs);
    if (nowMs - busyMs > idleMs) throw stopped(describeIdle(progress));

    const failing = operations.find(({ needsPerson }) => needsPerson);
    const cause = findStopped(operations)?.message;
    // A run that is killed from now on has stopped too.
    if (Boolean(stop) !== Boolean(cause)) void run.note({ stop: cause }).catch(() => {});
    stop = cause === undefined ? undefined : stop ?? { sinceMs: nowMs };
    const isQuiet = !all.some(isChanging);
    if (failing && cause && stop) {
      const lastedMs = nowMs - stop.sinceMs;
      if (isQuiet && lastedMs >= graceOf(failing) || lastedMs > LOST_MS || held > 1) {
        throw stopped(cause);
      }
    } else if (held > 1 || held === 1 && isQuiet && !isGated) throw interrupted();
  }
}
