// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads Talos's bootstrap manifests (kube-proxy, CoreDNS, CNI), which Talos itself never updates.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { lookup, type ReaderOf } from "../../../lib/cosi/inputs.ts";
import type { SyncOptions } from "../../../adapters/kubernetes/manifests/sync.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { type Manifest, objectKey, readManifest } from "../../../lib/lang/yaml/manifests.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
} from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import type { KubernetesCalls } from "../../../talos/kubernetes_calls.ts";
import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "../../shared/kubernetes_target.ts";
import { findTarget, OTHER_TARGETS } from "../../shared/talos_target.ts";
import { isApplied } from "../../safety/config_risk/machine_facts.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";

/** The inputs of {@linkcode readBootstrapManifests}. */
export const BOOTSTRAP_INPUTS = {
  ...KUBERNETES_TARGET_INPUTS,
  targets: OTHER_TARGETS,
  planes: lookup(ClusterMachineStatus, ClusterMachineConfig, ClusterMachineConfigStatus),
};

/** Inventory and field manager are those of `talosctl upgrade-k8s`, so that both can be used. */
export const BOOTSTRAP_DRY_RUN: SyncOptions = {
  inventory: "talos-bootstrap-manifests-inventory",
  fieldManager: "talos",
  isDryRun: true,
  isForced: true,
  adopts: "unowned",
  leftovers: "delete",
};

/**
 * Reads the manifests from a control plane whose configuration is up to date. Throws
 * `failedPrecondition` if there is no such machine.
 */
export async function readBootstrapManifests(
  cluster: string,
  reader: ReaderOf<typeof BOOTSTRAP_INPUTS>,
  calls: KubernetesCalls,
  signal: AbortSignal,
): Promise<{ readonly target: KubernetesTarget; readonly wanted: readonly Manifest[] }> {
  const refusal = (reason: string) =>
    new CodedError(
      "failedPrecondition",
      `Cannot read the bootstrap manifests of cluster "${cluster}": ${reason}`,
    );
  const planes = await reader.list(ClusterMachineStatus, {
    labels: { [LABEL_CLUSTER]: cluster, [LABEL_CONTROL_PLANE_ROLE]: "", [LABEL_CONNECTED]: "" },
  });
  const current = [];
  for (const each of planes) {
    if (each.spec.configUpToDate || await lacksOnlyHeldPatches(each.metadata.id, reader)) {
      current.push(each);
    }
  }
  // An unready control plane is acceptable: these manifests may install its CNI.
  const plane = current.find(({ spec }) => spec.ready) ?? current[0];
  const machine = plane && await reader.find(Machine, plane.metadata.id);
  const target = await findKubernetesTarget(cluster, reader);
  if (!machine || !target) throw refusal("no control plane is connected and has its configuration");
  const wanted = new Map<string, Manifest>();
  for (const object of await calls.readManifests(await findTarget(machine, reader), signal)) {
    const manifest = readManifest(object);
    if (typeof manifest === "string") throw refusal(`one of them ${manifest}`);
    // Of two objects with the same name, Talos creates the first.
    if (!wanted.has(objectKey(manifest))) wanted.set(objectKey(manifest), manifest);
  }
  // A machine that is still starting lists no manifests. Syncing that list would delete all
  // objects.
  if (wanted.size === 0) throw refusal("the control plane has not rendered them yet");
  return { target, wanted: [...wanted.values()] };
}

async function lacksOnlyHeldPatches(
  id: string,
  reader: ReaderOf<typeof BOOTSTRAP_INPUTS>,
): Promise<boolean> {
  const config = (await reader.find(ClusterMachineConfig, id))?.spec;
  if (!config?.origin?.heldPatches.length || config.generationError !== "") return false;
  return isApplied(config.data, await reader.find(ClusterMachineConfigStatus, id));
}
