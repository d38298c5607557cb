// SPDX-License-Identifier: AGPL-3.0-or-later

/** Loads the staged upgrades, and maps their phases and states to colors. @module */

import {
  type StagedCluster,
  StagedCluster_State as State,
  StagedUpgradeService,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { StagedUpgradeReason } from "../../../resources/reasons/staged_upgrade.ts";
import { clustersIn, phaseWordOf } from "../../../resources/staged_upgrades/summary.ts";
import { mapRemote, type Remote } from "../../core/connection/remote.ts";
import { useWatch } from "../../core/hooks/call.ts";
import { type RequiredRole, usePermissions } from "../../core/hooks/permissions.ts";
import type { Tone } from "../../core/parts/badge.tsx";
import type { StepState } from "../progress/step_mark.tsx";
import type { Upgrade } from "./upgrade_proposals.ts";

/** Newest first. */
export function useUpgrades(): Remote<Upgrade[]> {
  return mapRemote(
    useWatch((api, signal) => api.client(StagedUpgradeService).watch({}, { signal })),
    ({ upgrades }) => upgrades.flatMap(({ name, spec }) => spec ? { name, spec } : []),
  );
}

/** The role that the controls of a staged upgrade need: Operator on each of its clusters. */
export function useControlRole({ clusters }: StagedUpgradeSpec): RequiredRole {
  const { may } = usePermissions();
  const needs = clusters.filter(({ wave }) => wave >= 0)
    .map(({ name }) => ({ role: "Operator", cluster: name } as const));
  return needs.find((need) => !may(need)) ?? needs[0] ?? "Operator";
}

/** The word in the badge of a staged upgrade. */
export function labelOf(spec: StagedUpgradeSpec): string {
  return spec.phase === Phase.RUNNING && spec.needsUser ? "needs you" : phaseWordOf(spec);
}

/** The color of a staged upgrade. */
export function toneOf(spec: StagedUpgradeSpec): Tone {
  if (spec.phase === Phase.COMPLETED) {
    return clustersIn(spec, State.FAILED).length > 0 ? "attention" : "running";
  }
  if (spec.phase === Phase.FAILED || spec.phase === Phase.RUNNING && spec.needsUser) {
    return "attention";
  }
  return spec.phase === Phase.RUNNING ? "changing" : "offline";
}

/** How the current step of a cluster is drawn. */
export function stepStateOf({ state, code }: StagedCluster): StepState {
  if (state === State.FAILED) return "failed";
  const { ClusterNeedsDecision, StagedUpgradeWaitsForCluster } = StagedUpgradeReason;
  if (code === StagedUpgradeWaitsForCluster.code || code === ClusterNeedsDecision.code) {
    return "blocked";
  }
  if (state === State.UPGRADING) return "active";
  return state === State.UPGRADED ? "done" : "pending";
}
