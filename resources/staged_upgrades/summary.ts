// SPDX-License-Identifier: AGPL-3.0-or-later

/** The texts of a staged upgrade that the server, the CLI and the web UI share. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { wordsOf } from "../../lib/base/words.ts";
import {
  type StagedCluster,
  StagedCluster_State as State,
  type StagedUpgradeSettings,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
  StagedUpgradeStep_Kind as Kind,
} from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import { StagedUpgradeReason } from "../reasons/staged_upgrade.ts";
import type { Versions } from "../talos/upgrade_path.ts";

/** The values of the setting `approval`. */
export const APPROVALS = ["after-canary", "each-wave"] as const;

/**
 * Splits the waves that a user typed. Commas, semicolons and line breaks separate waves, except
 * inside the parentheses of a selector. `&` joins the terms of one selector.
 */
export function splitWaves(text: string): string[] {
  return (text.match(/(?:\([^()]*\)|[^,;\n])+/g) ?? [])
    .map((wave) => wave.split("&").map((term) => term.trim()).filter(Boolean).join(","))
    .filter(Boolean);
}

/** Says how the settings of a staged upgrade or a git source order the clusters. */
export function describeOrder(
  { canary, waves }: { readonly canary: string; readonly waves: readonly string[] },
): string {
  const declared = [...canary ? [`the canary ${canary}`] : [], ...waves];
  return declared.length === 0
    ? "the smallest cluster first, because no canary or wave is declared"
    : `${declared.join(", then ")}, then the others; smaller clusters first`;
}

/** The phase in lower case. */
export function phaseWordOf({ phase }: StagedUpgradeSpec): string {
  return wordsOf(Phase[phase]);
}

/** The state of a cluster in lower case. */
export function stateWordOf({ state, steps, changedMachines }: StagedCluster): string {
  if (steps[0]?.kind === Kind.CHANGE) {
    if (state === State.UPGRADING) return "applying";
    if (state === State.UPGRADED) return changedMachines > 0 ? "applied" : "unchanged";
  }
  return wordsOf(State[state]);
}

/** Names the versions that differ from `from`, such as `Talos 1.13.9 and Kubernetes 1.35.0`. */
export function describeVersions(to: Versions, from?: Versions): string {
  return ([["Talos", "talosVersion"], ["Kubernetes", "kubernetesVersion"]] as const)
    .filter(([, field]) => to[field] !== "" && to[field] !== from?.[field])
    .map(([name, field]) => `${name} ${to[field]}`).join(" and ");
}

/** Names what a staged upgrade rolls out, such as `Talos 1.13.9` or `patch kubelet`. */
export function describeTarget(settings: StagedUpgradeSettings | undefined): string {
  if (settings?.change === undefined) return settings ? describeVersions(settings) : "";
  const { patch, set, siteRevision, gitSource, reverts } = settings.change;
  if (gitSource !== "") return `patches of git source ${gitSource}`;
  const name = patch ? `patch ${patch}${set && ` of ${set}`}` : `site revision ${siteRevision}`;
  return reverts === "" ? name : `revert of ${reverts} (${name})`;
}

/** The name of each step of a cluster. */
export function describeSteps(cluster: StagedCluster, settings?: StagedUpgradeSettings): string[] {
  return cluster.steps.map((step, index) => ({
    [Kind.VERSIONS]: describeVersions(step, cluster.steps[index - 1] ?? cluster),
    [Kind.CHANGE]: settings?.change?.reverts ? "revert" : describeTarget(settings),
    [Kind.BACKUP]: "etcd backup",
    [Kind.MANIFESTS]: settings?.allManifests ? "bootstrap manifests" : "kube-proxy",
    [Kind.HEALTH_CHECKS]: "health checks",
  }[step.kind]));
}

/** The steps of a cluster in a plan, with their effect and what they wait for. */
export function describePlan(cluster: StagedCluster, settings?: StagedUpgradeSettings): string {
  const notes = [cluster.effect, cluster.message && `waits: ${cluster.message}`].filter(Boolean);
  return describeSteps(cluster, settings).join(" → ") +
    (notes.length > 0 ? ` (${notes.join("; ")})` : "");
}

/** The clusters in a state. */
export function clustersIn({ clusters }: StagedUpgradeSpec, state: State): StagedCluster[] {
  return clusters.filter((cluster) => cluster.state === state);
}

/** Warns that a template sync would downgrade clusters; `undefined` if none has a template. */
export function templateWarningOf({ clusters }: StagedUpgradeSpec): string | undefined {
  const { length } = clusters.filter(({ fromTemplate, wave }) => fromTemplate && wave >= 0);
  if (length === 0) return undefined;
  return `${length === 1 ? "1 cluster comes" : `${length} clusters come`} from a template. If ` +
    "you keep template files, update their versions: a sync would set the old versions again.";
}

/** Such as `3 of 5 clusters upgraded, 1 failed`. Clusters that the plan left out do not count. */
export function describeCounts(spec: StagedUpgradeSpec): string {
  const planned = spec.clusters.filter(({ wave }) => wave >= 0);
  const count = (state: State) => planned.filter((cluster) => cluster.state === state).length;
  const noun = planned.length === 1 ? "cluster" : "clusters";
  const verb = spec.settings?.change ? "done" : "upgraded";
  return [
    `${count(State.UPGRADED)} of ${planned.length} ${noun} ${verb}`,
    ...[State.FAILED, State.SKIPPED].filter(count)
      .map((state) => `${count(state)} ${wordsOf(State[state])}`),
  ].join(", ");
}

/** Throws if a plan leaves out a cluster that cannot reach the target, or has not reached it yet. */
export function requireUpToDate({ clusters }: StagedUpgradeSpec): void {
  const { NoUpgradePath, EarlierUpgradeUnfinished } = StagedUpgradeReason;
  for (const { name, code, message } of clusters) {
    if (code !== NoUpgradePath.code && code !== EarlierUpgradeUnfinished.code) continue;
    throw new CodedError("failedPrecondition", `Cannot upgrade cluster "${name}": ${message}`);
  }
}
