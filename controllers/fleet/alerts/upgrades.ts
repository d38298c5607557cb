// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds running and failed upgrades of clusters, and staged upgrades. @module */

import type { Resource } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import {
  StagedCluster_State as ClusterState,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as StagedPhase,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import {
  KubernetesUpgradeStatusSpec_Phase as KubernetesPhase,
  TalosUpgradeStatusSpec_Phase as TalosPhase,
} from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { KubernetesUpgradeStatus } from "../../../resources/kubernetes/upgrade.ts";
import { manifestStepOf } from "../../../resources/kubernetes/manifest_step.ts";
import { KubernetesReason } from "../../../resources/reasons/kubernetes.ts";
import { hasEnded, StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { describeTarget } from "../../../resources/staged_upgrades/summary.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { type Alert, type Finding, fingerprintOf } from "../notifications/findings.ts";
import { aboutCluster } from "./clusters.ts";
import { type ScanFacts, withNames } from "./machines.ts";

const STAGED_GROUP = "staged upgrade ";

/** The upgrade status of Talos or Kubernetes in one cluster. */
function progressOf({ state }: ScanFacts, { metadata, spec }: Resource<typeof Cluster>) {
  const talos = peekResource(state, TalosUpgradeStatus, metadata.id)?.spec;
  const kubernetes = peekResource(state, KubernetesUpgradeStatus, metadata.id);
  return [
    {
      product: "Talos",
      status: talos,
      wanted: spec.talosVersion,
      isDone: talos?.phase === TalosPhase.Done,
      isFailed: talos?.phase === TalosPhase.Failed,
      isReverting: talos?.phase === TalosPhase.Reverting,
      needsManifests: false,
    },
    {
      product: "Kubernetes",
      status: kubernetes?.spec,
      wanted: spec.kubernetesVersion,
      isDone: kubernetes?.spec.phase === KubernetesPhase.Done &&
        manifestStepOf(kubernetes) === "none",
      isFailed: kubernetes?.spec.phase === KubernetesPhase.Failed,
      isReverting: kubernetes?.spec.phase === KubernetesPhase.Reverting,
      needsManifests: manifestStepOf(kubernetes) === "pending",
    },
  ];
}

/**
 * The upgrades of one cluster.
 *
 * @param isStaged A staged upgrade reports its own start and end instead of each cluster's.
 */
export function upgradeFindings(
  facts: ScanFacts,
  cluster: Resource<typeof Cluster>,
  isStaged: boolean,
): Finding[] {
  const findings: Finding[] = [];
  for (const { product, status, wanted, ...phase } of progressOf(facts, cluster)) {
    const from = status?.lastUpgradeVersion;
    if (status === undefined || phase.isDone && from === wanted) continue;
    const about = { ...aboutCluster(cluster.metadata.id), group: product };
    const isNoUpgrade = !phase.isReverting && (from === "" || from === wanted);
    findings.push({
      ...about,
      event: "UpgradeStarted",
      message: phase.isReverting
        ? `rollback to ${product} ${wanted}`
        : `${product} ${from} to ${wanted}`,
      revision: phase.isReverting ? `rollback to ${wanted}` : wanted,
      isExpected: isStaged || isNoUpgrade,
      isStaged: isStaged && !isNoUpgrade,
    });
    if (phase.needsManifests) {
      const group = KubernetesReason.BootstrapManifestsOutOfSync.code;
      const message = status.status;
      findings.push({ ...about, event: "ActionRequired", group, message, isExpected: isStaged });
    }
    if (!phase.isFailed) continue;
    const message = `${product} ${wanted}: ${withNames(facts, status.error)}`;
    findings.push({ ...about, event: "UpgradeFailed", message });
  }
  return findings;
}

function aboutStaged(name: string, { clusters }: StagedUpgradeSpec) {
  const group = STAGED_GROUP + name;
  const included = clusters.filter(({ state }) => state !== ClusterState.SKIPPED);
  return { id: name, name: group, group, cluster: "", clusters: included.map(({ name }) => name) };
}

/** The staged upgrades that have not ended. */
export function stagedFindings(facts: ScanFacts): Finding[] {
  return listResources(facts.state, StagedUpgrade).flatMap(
    ({ metadata, spec }): Finding[] => {
      if (hasEnded(spec) || spec.clusters.length === 0) return [];
      const about = aboutStaged(metadata.id, spec);
      const target = describeTarget(spec.settings);
      const started: Finding = {
        ...about,
        event: "UpgradeStarted",
        message: `${target}; clusters: ${about.clusters.length}`,
      };
      return spec.phase === StagedPhase.FAILED
        ? [started, { ...about, event: "UpgradeFailed", message: withNames(facts, spec.message) }]
        : [started];
    },
  );
}

/** How an upgrade that was reported as started has ended, unless its subject was deleted. */
export function upgradeOutcome(facts: ScanFacts, started: Alert): Finding | undefined {
  const { event, group } = started;
  if (event !== "UpgradeStarted") return undefined;
  if (started.cluster === "") {
    const name = group.slice(STAGED_GROUP.length);
    const spec = peekResource(facts.state, StagedUpgrade, name)?.spec;
    if (spec === undefined || !hasEnded(spec)) return undefined;
    const about = aboutStaged(name, spec);
    const namesIn = (wanted: ClusterState): string[] =>
      spec.clusters.filter(({ state }) => state === wanted).map(({ name }) => name);
    const [upgraded, failed] = [namesIn(ClusterState.UPGRADED), namesIn(ClusterState.FAILED)];
    const end = spec.phase === StagedPhase.ABORTED ? "aborted" : "completed";
    const message = `${end}; upgraded clusters: ${upgraded.length} of ${about.clusters.length}` +
      (failed.length > 0 ? `; failed: ${failed.join(", ")}` : "");
    const isReached = spec.phase !== StagedPhase.ABORTED && failed.length === 0;
    return { ...about, event: isReached ? "UpgradeFinished" : "UpgradeAborted", message };
  }
  const cluster = peekResource(facts.state, Cluster, started.cluster);
  if (cluster?.metadata.phase !== "running") return undefined;
  const progress = progressOf(facts, cluster).find(({ product }) => product === group);
  if (!progress?.isDone || progress.status?.lastUpgradeVersion !== progress.wanted) {
    return undefined;
  }
  const about = { ...aboutCluster(started.cluster), group };
  const reached = { ...about, event, message: "", revision: progress.wanted } as const;
  if (started.fingerprint !== fingerprintOf([reached])) {
    const message = `it was rolled back, and the cluster runs ${group} ${progress.wanted}`;
    return { ...about, event: "UpgradeAborted", message };
  }
  // The status of a finished upgrade names the machines that it left out.
  const message = [`the cluster runs ${group} ${progress.wanted}`, progress.status.status]
    .filter(Boolean).join("; ");
  return { ...about, event: "UpgradeFinished", message: withNames(facts, message) };
}
