// SPDX-License-Identifier: AGPL-3.0-or-later

/** How strict the drain of each operation is, and how it ends if it cannot finish. @module */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { isOffAfterDrain } from "./out_of_service.ts";
import { type Changes, type DrainRules, type Situation } from "./procedure_facts.ts";
import { sh } from "../../../lib/base/shell.ts";
import {
  DisruptionPurpose as Purpose,
  DrainWait,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { countedMs } from "../../../lib/base/listening.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { isCordonRequested } from "../../safety/guards/pending_operations.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";

/** The waits for a workload, which the drain timeout neither ends nor counts. */
const UNTIMED_WAITS: readonly (string | undefined)[] = [
  DisruptionReason.ChangeBreaksWorkload.code,
  DisruptionReason.ReplicaNotReady.code,
  DisruptionReason.WaitingForGracePeriod.code,
  DisruptionReason.WaitingForReplicas.code,
];

/** The pods of a broken machine may never terminate, but a refused eviction still holds its wipe. */
export function drainRulesOf(situation: Situation): DrainRules {
  const { record, drainMode, hasChecks } = situation;
  const isRemoval = record.purpose === Purpose.REMOVAL;
  const onlyEvicts = isRemoval ? record.isBroken : isOffAfterDrain(situation);
  const isStrict = (drainMode !== "basic" || isRemoval && hasChecks) && !onlyEvicts;
  return {
    onlyEvicts,
    isStrict,
    ...isCordonRequested(situation) && { keepsCordon: true },
    ...endOfDrain(situation).onTimeout === "proceed" && { endsOnTimeout: true },
  };
}

/** Records when the last call has ended a wait for a replica, or for a rebooting machine. */
export function observeReplicaWait(
  { waitedForReplica, blockerCode }: Situation["record"],
  { nowMs, awaitsOrderedReturn = false }: Pick<Situation, "nowMs" | "awaitsOrderedReturn">,
): Changes {
  const waits = UNTIMED_WAITS.includes(blockerCode) || awaitsOrderedReturn;
  return {
    waitedForReplica: waits,
    ...waitedForReplica && !waits && { replicaWaitEnded: timestampFromMs(nowMs) },
  };
}

/** Only a wait for an eviction or a call times out. */
export function isDrainLate(situation: Situation): boolean {
  const { since, replicaWaitEnded = since, blockerCode, drainWait } = situation.record;
  if (UNTIMED_WAITS.includes(blockerCode) || situation.awaitsOrderedReturn) return false;
  const startMs = Math.max(instantMs(since), instantMs(replicaWaitEnded));
  const hasTimedOut = drainWait === DrainWait.TIMED_OUT;
  return countedMs(situation, startMs, hasTimedOut) > situation.settings.drainTimeoutMs;
}

/** Classifies the result of a drain's last call. */
export function drainWaitOf({ blockerCode }: Situation["record"], isLate: boolean): DrainWait {
  if (isLate) return DrainWait.TIMED_OUT;
  if (blockerCode === RemovalReason.DrainingNode.code) return DrainWait.NONE;
  const { severity } = storedReason(blockerCode, "");
  return severity === "progress" ? DrainWait.TRANSIENT : DrainWait.BLOCKED;
}

/** The reason of a drain that waits. */
export function describeBlocker(
  { blocker, blockerCode, blockerSubjects }: Situation["record"],
  isLate: boolean,
  advice: string,
): Reason {
  if (!isLate) return storedReason(blockerCode, `draining the node: ${blocker}`, blockerSubjects);
  const remedy = blockerCode === RemovalReason.DrainBlockedByPDB.code
    ? "add capacity or relax the PodDisruptionBudget"
    : "fix that error";
  return RemovalReason.DrainTimedOut(
    `the node cannot be drained: ${blocker}; ${remedy}, or ${advice}`,
  );
}

type Ending = "block" | "proceed";

/** What a drain does when it times out and when it finds no Kubernetes API, and how to force it. */
export function endOfDrain(
  { id, record, settings, drainMode, cluster, hasChecks, evidence }: Situation,
): { readonly onTimeout: Ending; readonly withoutApi: Ending; readonly advice: string } {
  const { rebootAnyway } = settings;
  switch (record.purpose) {
    case Purpose.REMOVAL: {
      // When all control planes leave, the last ones lose the API. The quorum guards any others.
      const isApiGone = record.isBroken && evidence?.controlPlane !== undefined && !hasChecks;
      const ending = drainMode === "strict" || hasChecks ? "block" : "proceed";
      const advice = `wipe it with its pods' data with "${sh`batuta ctl machine release ${id}`}"`;
      return { onTimeout: ending, withoutApi: isApiGone ? "proceed" : ending, advice };
    }
    case Purpose.UPGRADE: {
      const isForced = rebootAnyway === "always" || rebootAnyway === cluster?.spec.talosVersion;
      const advice = 'stop the pods with "batuta ctl cluster upgrade --reboot-anyway"';
      return { onTimeout: isForced ? "proceed" : "block", withoutApi: "block", advice };
    }
    case Purpose.DRAIN: {
      const advice = `end the drain with "${sh`batuta ctl machine uncordon ${id}`}"`;
      return { onTimeout: "block", withoutApi: "block", advice };
    }
    default: {
      const onTimeout = rebootAnyway === "always" ? "proceed" : "block";
      const advice = `stop the pods with the annotation "${SETTINGS.rebootAnyway.key}: always"`;
      return { onTimeout, withoutApi: drainMode === "strict" ? "block" : "proceed", advice };
    }
  }
}
