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
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { clustersIn } from "../../../resources/staged_upgrades/summary.ts";
import { mapRemote, type Remote } from "../../core/connection/remote.ts";
import { useCall } from "../../core/hooks/call.ts";
import { type RequiredRole, usePermissions } from "../../core/hooks/permissions.ts";
import { useResources } from "../../core/hooks/resources.ts";
import type { Tone } from "../../core/parts/badge.tsx";
import type { StepState } from "../progress/step_mark.tsx";

/** A staged upgrade and its name. */
export interface Upgrade {
  readonly name: string;
  readonly spec: StagedUpgradeSpec;
}

const REFRESH_MS = 3_000;

/** Newest first. A user with roles on single clusters cannot watch the resources, and polls. */
export function useUpgrades(): Remote<Upgrade[]> {
  const mayWatch = usePermissions().may("Reader");
  const watched = useResources(mayWatch ? StagedUpgrade : undefined);
  const listed = useCall(
    async (api) => mayWatch ? [] : (await api.client(StagedUpgradeService).list({})).upgrades,
    [mayWatch],
    { everyMs: mayWatch ? undefined : REFRESH_MS },
  );
  if (!mayWatch) {
    return mapRemote(listed, (all) => all.flatMap(({ name, spec }) => spec ? { name, spec } : []));
  }
  return mapRemote(watched, (all) =>
    all.map(({ metadata, spec }) => ({ name: metadata.id, spec }))
      .sort((a, b) => b.spec.createdMs - a.spec.createdMs));
}

/** The role that the controls of a staged upgrade need: Operator on each of its clusters. */
export function useControlRole({ clusters }: StagedUpgradeSpec): RequiredRole {
  const { may } = usePermissions();
  const needs = clusters.filter(({ wave }) => wave >= 0)
    .map(({ name }) => ({ role: "Operator", cluster: name } as const));
  return needs.find((need) => !may(need)) ?? needs[0] ?? "Operator";
}

/** The color of a staged upgrade. */
export function toneOf(spec: StagedUpgradeSpec): Tone {
  if (spec.phase === Phase.COMPLETED) {
    return clustersIn(spec, State.FAILED).length > 0 ? "attention" : "running";
  }
  if (spec.phase === Phase.FAILED) return "attention";
  return spec.phase === Phase.RUNNING ? "changing" : "offline";
}

/** How the current step of a cluster is drawn. */
export function stepStateOf({ state, code }: StagedCluster): StepState {
  if (state === State.FAILED) return "failed";
  if (code === StagedUpgradeReason.StagedUpgradeWaitsForCluster.code) return "blocked";
  if (state === State.UPGRADING) return "active";
  return state === State.UPGRADED ? "done" : "pending";
}
