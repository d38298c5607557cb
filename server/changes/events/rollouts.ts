// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Derives the start and the outcome of a rollout of config patches. It starts when the desired
 * patches of a machine change, and ends at a rollback, or when no machine's configuration or health
 * gate is pending.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { instantMs, type ResourceType } from "../../../lib/cosi/resource.ts";
import { decoded, listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { type OpenCondition, OpenConditionSchema } from "../../../proto/gen/batuta/history_pb.ts";
import { RolloutBlocker_Kind as Blocker } from "../../../proto/gen/batuta/progress_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import {
  changedPatches,
  ConfigRollback,
  heldPatches,
  toPatchSet,
} from "../../../resources/config/config_rollback.ts";
import {
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { listBlockers, type RolloutSources } from "../../view/progress/blockers.ts";
import type { EventPages } from "../history/event_pages.ts";
import { aboutPatches, type Draft, spanOf } from "./draft.ts";
import type { Transition } from "./rule.ts";
import { staysInCluster } from "../../../resources/cluster/member_state.ts";

/** The key of a cluster's open rollout. */
export const ROLLOUT_KEY = "rollout";
/** The types whose transitions start or stop a rollout. */
export const ROLLOUT_TYPES: readonly ResourceType[] = [ClusterMachineConfigPatch, ConfigRollback];

const MAX_PATCHES = 20;
const PENDING = [Blocker.RECONCILE, Blocker.CONFIG, Blocker.HEALTH_GATE];

type Conditions = Pick<EventPages, "conditions" | "open" | "close">;

/** The events of one transition. */
export function followRollout(
  { before, after, timeMs }: Transition,
  state: StateView,
  pages: Conditions,
): Draft[] {
  const { type, labels: { [LABEL_CLUSTER]: cluster = "" } = {} } = (after ?? before)?.metadata ??
    {};
  if (!ROLLOUT_TYPES.some((each) => each.type === type)) return [];
  if (peekResource(state, Cluster, cluster)?.metadata.phase !== "running") return [];
  if (type === ClusterMachineConfigPatch.type) {
    if (!before || !after) return [];
    const [from, to] = [before, after].map((raw) =>
      toPatchSet(decoded(ClusterMachineConfigPatch, raw))
    );
    const ids = changedPatches(from, to);
    const verb = ids.some((id) => to?.ids.includes(id)) ? "Rolling out" : "Removing";
    return start(pages, cluster, ids, verb, timeMs);
  }
  const [was, is] = [before, after].map((raw) => raw && decoded(ConfigRollback, raw).spec);
  if (was?.restored && !is?.restored) {
    // A retry changes no patch, and a machine that leaves retries nothing.
    const desired = peekResource(state, ClusterMachineConfigPatch, before?.metadata.id ?? "");
    const edited = desired && changedPatches(was.failed, toPatchSet(desired));
    const held = heldPatches(was);
    const isRetry = desired?.metadata.phase === "running" &&
      !held.some((id) => edited?.includes(id));
    return isRetry ? start(pages, cluster, held, "Retrying", timeMs) : [];
  }
  const open = pages.conditions.get(cluster)?.get(ROLLOUT_KEY);
  if (was?.restored || !is?.restored || !open) return [];
  if (!heldPatches(is).some((id) => open.patches.includes(id))) return [];
  pages.close(cluster, ROLLOUT_KEY);
  const reach = reachOf(state, cluster, open);
  const texts = aboutPatches(
    open.patches,
    (patches) => `The rollout of ${patches} stopped at a rollback; it reached ${reach}`,
  );
  return [{
    kind: "rollout",
    reason: "RolloutStopped",
    cluster,
    timeMs,
    isFailure: true,
    ...texts,
  }];
}

function start(
  pages: Conditions,
  cluster: string,
  ids: readonly string[],
  verb: string,
  timeMs: number,
): Draft[] {
  const { patches: known = [], sinceMs = timeMs } =
    pages.conditions.get(cluster)?.get(ROLLOUT_KEY) ?? {};
  const added = ids.filter((id) => !known.includes(id));
  if (added.length === 0 || known.length >= MAX_PATCHES) return [];
  const [reason, patches] = ["RolloutStarted", [...known, ...added].slice(0, MAX_PATCHES)];
  const condition = create(OpenConditionSchema, { key: ROLLOUT_KEY, reason, sinceMs, patches });
  if (!pages.open(cluster, condition)) return [];
  const texts = aboutPatches(added, (patches) => `${verb} ${patches}`);
  return [{ kind: "rollout", reason, cluster, timeMs, ...texts }];
}

/** Formats "1 of 9 machines". */
function reachOf(state: StateView, cluster: string, { sinceMs }: OpenCondition): string {
  const all = listResources(state, ClusterMachineConfigStatus, { [LABEL_CLUSTER]: cluster });
  const changed = all.filter(({ spec }) => instantMs(spec.lastChange?.time) >= Math.floor(sinceMs));
  return `${changed.length} of ${all.length} ${all.length === 1 ? "machine" : "machines"}`;
}

/**
 * Closes the rollouts that have finished. Call it at the start of an event loop tick.
 *
 * @returns `isDue` if one may finish without a further write.
 */
export function finishRollouts(
  sources: RolloutSources,
  pages: Conditions,
  timeMs: number,
): { readonly drafts: Draft[]; readonly isDue: boolean } {
  const { state } = sources;
  const result = { drafts: [] as Draft[], isDue: false };
  for (const [cluster, conditions] of pages.conditions) {
    const open = conditions.get(ROLLOUT_KEY);
    if (open === undefined) continue;
    const resource = peekResource(state, Cluster, cluster);
    if (resource?.metadata.phase !== "running") {
      pages.close(cluster, ROLLOUT_KEY);
      continue;
    }
    const members = listResources(state, ClusterMachineStatus, { [LABEL_CLUSTER]: cluster });
    if (members.filter(staysInCluster).some(({ spec }) => !spec.configUpToDate)) continue;
    const pending = listBlockers(sources, resource).filter(({ kind }) => PENDING.includes(kind));
    if (pending.length > 0) {
      result.isDue ||= !pending.some(({ isFailure }) => isFailure);
      continue;
    }
    pages.close(cluster, ROLLOUT_KEY);
    const [span, reach] = [spanOf(timeMs - open.sinceMs), reachOf(state, cluster, open)];
    const texts = aboutPatches(
      open.patches,
      (patches) => `The rollout of ${patches} finished after ${span}; it changed ${reach}`,
    );
    result.drafts.push({ kind: "rollout", reason: "RolloutFinished", cluster, timeMs, ...texts });
  }
  return result;
}
