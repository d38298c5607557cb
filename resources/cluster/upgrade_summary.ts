// SPDX-License-Identifier: AGPL-3.0-or-later

/** Describes the plan of a cluster upgrade as text for the CLI and the web UI. @module */

import type { LiveView, Resource } from "../../lib/cosi/resource.ts";
import { isLowerVersion } from "../../lib/lang/version.ts";
import {
  type MachineUpgradeSpec,
  MachineUpgradeSpec_Step as Step,
  type SystemImage,
} from "../../proto/gen/batuta/upgrade_pb.ts";
import type { ClusterSpec } from "../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineStatus } from "./cluster_machine.ts";
import { MachineSet, MachineSetNode } from "./machine_set.ts";
import { KubernetesUpgradeStatus } from "../kubernetes/upgrade.ts";
import {
  ANNOTATION_MACHINE_LOCKED,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_NODE_NAME,
} from "../labels.ts";
import { isPending, MachineUpgrade } from "../machine/machine_upgrade.ts";
import { etcdDowngradeFor } from "../talos/compatibility.ts";

/** In these steps a machine gets or runs its target, but its record still names the former image. */
const STEPS_WITH_TARGET: readonly Step[] = [Step.INSTALL, Step.REBOOT, Step.RETURN, Step.RECOVER];

/** The node name of a cluster machine, or its UUID if the name is unknown. */
export function nameOf(view: LiveView, id: string): string {
  return view(ClusterMachineStatus).get(id)?.metadata.labels[LABEL_NODE_NAME] ?? id;
}

/** Replaces machine UUIDs in a text with node names. */
export function withNames(view: LiveView, text: string): string {
  return text.replace(/[0-9a-f]{8}-[0-9a-f-]{27}/g, (machine) => nameOf(view, machine));
}

function change(from: string | undefined, to: string): string {
  if (!from || from === to) return to;
  return `${from} → ${to}${isLowerVersion(to, from) ? " (downgrade)" : ""}`;
}

/** The image from which a machine goes to a version. */
function startImageOf(
  { step, installed, target }: MachineUpgradeSpec,
  version: string,
): SystemImage | undefined {
  const hasOtherTarget = STEPS_WITH_TARGET.includes(step) && target?.version !== version;
  return installed && hasOtherTarget ? target ?? installed : installed;
}

/** The upgrade plan for one machine. */
export interface PlannedMachine {
  readonly machine: Resource<typeof MachineUpgrade>;
  readonly name: string;
  readonly set: string;
  readonly talos: string;
  readonly kubernetes: string;
  readonly treatment: string;
}

/** A row for each machine, control planes first. */
export function planUpgrade(
  view: LiveView,
  cluster: string,
  wanted: ClusterSpec,
): PlannedMachine[] {
  const status = view(KubernetesUpgradeStatus).get(cluster)?.spec;
  const isBack = status?.lastUpgradeVersion === wanted.kubernetesVersion;
  const kubernetes = change(
    isBack ? status.currentUpgradeVersion : status?.lastUpgradeVersion,
    wanted.kubernetesVersion,
  );
  const keyOf = ({ metadata: { labels, id } }: Resource<typeof MachineUpgrade>): string =>
    `${LABEL_CONTROL_PLANE_ROLE in labels ? "" : labels[LABEL_MACHINE_SET]} ${id}`;
  const machines = [...view(MachineUpgrade).values()].sort((a, b) => keyOf(a) < keyOf(b) ? -1 : 1);
  return machines.map((machine) => ({
    machine,
    name: nameOf(view, machine.metadata.id),
    set: machine.metadata.labels[LABEL_MACHINE_SET] ?? "",
    talos: change(startImageOf(machine.spec, wanted.talosVersion)?.version, wanted.talosVersion),
    kubernetes,
    treatment: treatmentOf(view, machine, wanted, kubernetes !== wanted.kubernetesVersion),
  }));
}

function treatmentOf(
  view: LiveView,
  { metadata: { id, labels }, spec }: Resource<typeof MachineUpgrade>,
  { talosVersion }: ClusterSpec,
  hasNewKubernetes: boolean,
): string {
  const image = startImageOf(spec, talosVersion);
  if (image === undefined) return "is being installed";
  const reboots = image.version !== talosVersion || spec.needsReinstall ||
    spec.target?.version === talosVersion && isPending(spec);
  if (!reboots && !hasNewKubernetes) return "nothing to do";
  if (ANNOTATION_MACHINE_LOCKED in (view(MachineSetNode).get(id)?.metadata.annotations ?? {})) {
    return "locked: will not be upgraded";
  }
  const status = view(ClusterMachineStatus).get(id);
  if (!(LABEL_CONNECTED in (status?.metadata.labels ?? {}))) {
    return "disconnected: will be upgraded when it reconnects";
  }
  const isControlPlane = LABEL_CONTROL_PLANE_ROLE in labels;
  const limit =
    view(MachineSet).get(labels[LABEL_MACHINE_SET] ?? "")?.spec.upgradeStrategyConfig?.rolling
      ?.maxParallelism || 1;
  const order = isControlPlane ? "one by one, etcd's leader last" : `${limit} at a time`;
  const talos = spec.target?.version === talosVersion ? spec.target.talos : talosVersion;
  const etcd = etcdDowngradeFor(image.talos, talos);
  return [
    ...isControlPlane && etcd !== undefined ? [`downgrade etcd to ${etcd}`] : [],
    ...reboots
      ? [
        `${
          status?.spec.ready ? "drain and reboot" : "not ready: reboot without a drain"
        } (${order})`,
      ]
      : [],
    ...hasNewKubernetes
      ? [isControlPlane ? "restart static pods and kubelet" : "restart kubelet"]
      : [],
  ].join(", then ");
}
