// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Detects Talos and Kubernetes upgrades made after the restored state was backed up. The desired
 * version is raised to the running version, so that resuming the cluster never undoes an
 * upgrade.
 *
 * @module
 */

import { clone, create } from "@bufbuild/protobuf";
import { sh } from "../../lib/base/shell.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources, peekResource, replaceResource } from "../../lib/cosi/typed.ts";
import { versionOfImage } from "../../lib/lang/version.ts";
import { KubernetesRolloutSpec_ComponentSchema as ComponentSchema } from "../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import {
  desiredVersion,
  KubernetesRollout,
  narrowStep,
} from "../../resources/kubernetes/upgrade.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../resources/labels.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { talosOf } from "../../resources/talos/compatibility.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { COMPONENTS } from "../../talos/config/kubernetes_components.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import type { ReadBack } from "./read_back.ts";

/** One way in which a cluster differs from the restored state. */
export interface Difference {
  /** The message for the user: the difference and the next step. */
  readonly text: string;
  /** Corrects the state; it may be called more than once. */
  readonly record?: () => Promise<void>;
}

/** Compares versions by major, minor and patch number. */
function compare(left: string, right: string): number {
  const numbersOf = (version: string): string => /\d+\.\d+\.\d+/.exec(version)?.[0] ?? "";
  return numbersOf(left).localeCompare(numbersOf(right), "en", { numeric: true });
}

async function raise(
  state: StateCore,
  id: string,
  field: "talosVersion" | "kubernetesVersion",
  version: string,
): Promise<void> {
  const cluster = peekResource(state, Cluster, id);
  if (cluster === undefined || compare(version, cluster.spec[field]) <= 0) return;
  await replaceResource(state, Cluster, cluster, { spec: { ...cluster.spec, [field]: version } });
}

/** Reports a machine that runs a newer Talos version than its cluster specifies. */
export function findNewerTalos(
  state: StateCore,
  cluster: string,
  { machine, talosVersion: running }: ReadBack,
): Difference[] {
  const offers = listResources(state, OfferedTalosVersion);
  const desired = peekResource(state, Cluster, cluster)?.spec.talosVersion ?? "";
  const desiredOffer = offers.find(({ metadata }) => metadata.id === desired);
  if (compare(running, desiredOffer ? talosOf(desiredOffer) : desired) <= 0) return [];
  // An adopted machine may have run a different version before the backup.
  const inBackup = peekResource(state, ClusterMachineConfigStatus, machine)?.spec.talosVersion ??
    "";
  const wasUpgraded = inBackup !== "" && compare(running, inBackup) > 0;
  if (peekResource(state, MachineUpgrade, machine)?.spec.adopted && !wasUpgraded) return [];
  const found = `machine ${machine} was upgraded to Talos ${running} after the backup`;
  const matching = offers.filter((offer) => talosOf(offer) === running);
  const version = matching.length === 1 ? matching[0]?.metadata.id : undefined;
  return [
    version === undefined
      ? {
        text:
          `${found}: make that version available on this server, and set it as the cluster's Talos version before you resume`,
      }
      : {
        text: `${found}: the cluster's Talos version is now ${version}; update your template`,
        record: () => raise(state, cluster, "talosVersion", version),
      },
  ];
}

/**
 * The same for a machine that joined after the backup, which may have brought its version along.
 * Control planes are upgraded first, so an older one that answers tells whether the cluster was.
 */
export function findNewerTalosOfNewMember(
  state: StateCore,
  cluster: string,
  read: ReadBack,
): Difference[] {
  const found = findNewerTalos(state, cluster, read);
  const labels = { [LABEL_CLUSTER]: cluster, [LABEL_CONTROL_PLANE_ROLE]: "" };
  const hasOlderControlPlane = listResources(state, ClusterMachine, labels).some(({ metadata }) => {
    const version = peekResource(state, MachineStatus, metadata.id)?.spec.talosVersion;
    return metadata.id !== read.machine && version && compare(version, read.talosVersion) < 0 &&
      peekResource(state, TalosSessionStatus, metadata.id)?.spec.connected;
  });
  if (found.length === 0 || !hasOlderControlPlane) return found;
  const text = `machine ${read.machine} joined after the backup, and runs Talos ` +
    `${read.talosVersion}: to keep that version, make sure that the cluster has it before you resume`;
  return [{ text }];
}

/** Reports a machine that was rolled back after the backup. */
export function findOlderTalos(
  state: StateCore,
  cluster: string,
  { machine, talosVersion: running }: ReadBack,
): Difference[] {
  const { installed, target, adopted } = peekResource(state, MachineUpgrade, machine)?.spec ?? {};
  const recorded = [installed ?? target, target].map((image) => image?.talos ?? "");
  if (adopted || recorded.some((version) => compare(running, version) >= 0)) return [];
  const text = `machine ${machine} was rolled back to Talos ${running} after the backup: ` +
    `to stay at that version, run "${sh`batuta ctl cluster upgrade ${cluster} --talos ${running}`}"`;
  return [{ text }];
}

/** Components whose images in the running configuration are newer than in the recorded one. */
export function findNewerKubernetes(
  state: StateCore,
  cluster: string,
  machine: string,
  { recorded, running }: { readonly recorded: string; readonly running: string },
): Difference[] {
  const newer = COMPONENTS.flatMap((component) => {
    const image = new RegExp(`image: "?(\\S*/${component}:[^\\s"]+)`);
    const [before, version] = [recorded, running].map((config) =>
      versionOfImage(image.exec(config)?.[1] ?? "")
    );
    return before && version && compare(version, before) > 0 ? [{ component, version }] : [];
  });
  const newest = newer.map(({ version }) => version).sort(compare).at(-1);
  if (newest === undefined) return [];
  const record = async (): Promise<void> => {
    await raise(state, cluster, "kubernetesVersion", newest);
    const stored = peekResource(state, KubernetesRollout, cluster);
    if (stored === undefined) return;
    const spec = clone(KubernetesRollout.schema, stored.spec);
    for (const { component, version } of newer) {
      spec.components[component] ??= create(ComponentSchema, { version: spec.version });
      spec.components[component].machines[machine] = version;
      spec.knownVersions = [...new Set([...spec.knownVersions, spec.version, version])];
    }
    spec.step &&= narrowStep(spec.step, (id) => id !== machine);
    // Kubelets are upgraded last, so the oldest kubelet is the version that the cluster has reached.
    const [oldest = ""] = listResources(state, ClusterMachine, { [LABEL_CLUSTER]: cluster })
      .map(({ metadata }) => desiredVersion(spec, "kubelet", metadata.id)).sort(compare);
    if (compare(oldest, spec.version) > 0) spec.version = spec.target = oldest;
    await replaceResource(state, KubernetesRollout, stored, { spec });
  };
  const text = `Kubernetes was upgraded to ${newest} after the backup: the cluster's Kubernetes ` +
    "version is raised to that; update your template";
  return [{ text, record }];
}
