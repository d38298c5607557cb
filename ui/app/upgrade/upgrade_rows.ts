// SPDX-License-Identifier: AGPL-3.0-or-later

/** The rows of the plan of an upgrade. The server describes the progress of one that runs. @module */

import type { LiveView, Resource } from "../../../lib/cosi/resource.ts";
import { MachineUpgradeSpec_Standing as UpgradePhase } from "../../../proto/gen/batuta/upgrade_pb.ts";
import type { ClusterSpec } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { type PlannedMachine, planUpgrade } from "../../../resources/cluster/upgrade_summary.ts";
import { KubernetesRollout } from "../../../resources/kubernetes/upgrade.ts";
import { KubernetesStatus } from "../../../resources/kubernetes/nodes.ts";
import { ANNOTATION_MACHINE_LOCKED } from "../../../resources/labels.ts";
import { isPending } from "../../../resources/machine/machine_upgrade.ts";
import type { Tone } from "../../core/parts/badge.tsx";
import { count } from "../../core/text/format.ts";
import type { Health } from "../cluster/health.ts";

/** One machine and its part in an upgrade. */
export interface UpgradeRow extends PlannedMachine, Health {
  /** The machine's planned steps. */
  readonly text: string;
}

/** Returns the rows for the `wanted` versions, which may equal the cluster's current versions. */
export function upgradeRows(
  view: LiveView,
  cluster: Resource<typeof Cluster>,
  wanted: ClusterSpec,
): UpgradeRow[] {
  const { id } = cluster.metadata;
  const rollout = view(KubernetesRollout).get(id)?.spec;
  const kubelets = new Map(
    view(KubernetesStatus).get(id)?.spec.nodes.map((
      node,
    ) => [node.nodename, node.kubeletVersion.replace(/^v/, "")]),
  );
  return planUpgrade(view, id, wanted).map((planned) => {
    const { metadata, spec } = planned.machine;
    const kubelet = kubelets.get(planned.name) ?? rollout?.version ??
      cluster.spec.kubernetesVersion;
    const isBehind = kubelet !== wanted.kubernetesVersion;
    const kubernetes = isBehind ? `${kubelet} → ${wanted.kubernetesVersion}` : kubelet;
    const isLocked = ANNOTATION_MACHINE_LOCKED in
      (view(MachineSetNode).get(metadata.id)?.metadata.annotations ?? {});
    const row = (tone: Tone, word: string, text = planned.treatment): UpgradeRow => ({
      ...planned,
      kubernetes,
      tone,
      word,
      text,
    });
    if (isLocked) return row("offline", "skipped", "locked: not upgraded");
    if (spec.standing === UpgradePhase.NEW) return row("changing", "installing");
    if (!isBehind && !isPending(spec, wanted.talosVersion)) return row("running", "up to date", "");
    return spec.standing === UpgradePhase.AWAY ? row("offline", "offline") : row("free", "planned");
  });
}

/** Counts the machines that a plan upgrades, or else those that are up to date. */
export function summarizeRows(rows: readonly Health[], isPlan: boolean): string {
  const done = rows.filter(({ tone }) => tone === "running").length;
  const skipped = rows.filter(({ word }) => word === "skipped").length;
  return isPlan
    ? `${count(rows.length - done - skipped, "machine")} to upgrade, control planes first`
    : `${done} of ${count(rows.length, "machine")} up to date`;
}
