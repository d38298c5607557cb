// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds what would stop working if a cluster were detached from the server. @module */

import { createHash } from "node:crypto";
import { sh } from "../../../base/shell.ts";
import { Slicer } from "../../../base/slicer.ts";
import { listedNames } from "../../../base/words.ts";
import type { Metadata, Resource } from "../../../cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../cosi/typed.ts";
import {
  backupIntervalMs,
  EtcdBackupStatus,
} from "../../../resources/backup/etcd_backup_status.ts";
import { isDetaching } from "../../../resources/cluster/adoption.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { OngoingTask } from "../../../resources/cluster/ongoing_task.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ClusterMachineConfig } from "../../../resources/config/cluster_machine_config.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/cluster_machine_config_status.ts";
import {
  ANNOTATION_IMPORT_IN_PROGRESS,
  LABEL_CLUSTER,
  LABEL_INFRA_PROVIDER_ID,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { isSourceManager, managerOf } from "../../../resources/git_sources/managed.ts";
import {
  detachConfig,
  type DetachedConfig,
  isTunnelUrl,
  type ServerServices,
} from "../../../talos/config/detach.ts";
import { kmsOnlyMachines } from "../../../talos/config/encryption.ts";
import { configOfMachine, detachedSchematicOf, nameOfMachine } from "./machines.ts";

/** The services of this server, as one cluster sees them. */
export interface DetachSettings extends ServerServices {
  /** The site has no Internet access, so public services cannot replace those of the server. */
  readonly isOffline: boolean;
}

interface Finding {
  readonly isBlocker: boolean;
  readonly text: string;
}

const NAMES_SHOWN = 5;

/** No patch can set the endpoint, and the cluster has its own blocker for it. */
const ENDPOINT_FIELDS = ["cluster.controlPlane.endpoint", "KubeClusterConfig.endpoint"];

function blocker(text: string): Finding {
  return { isBlocker: true, text };
}

function note(text: string): Finding {
  return { isBlocker: false, text };
}

function usesBalancer({ annotations }: Metadata): boolean {
  const endpoint = annotations[SETTINGS.endpoint.key];
  return endpoint === undefined || isTunnelUrl(endpoint);
}

function* findInCluster(state: StateView, { metadata, spec }: Resource<typeof Cluster>) {
  const { id, annotations } = metadata;
  if (usesBalancer(metadata)) {
    yield blocker(
      "the control plane endpoint is the server's load balancer: set up a VIP or a DNS name, and " +
        `run "${sh`batuta ctl cluster endpoint ${id} URL`}"`,
    );
  }
  if (ANNOTATION_IMPORT_IN_PROGRESS in annotations) {
    yield blocker("the cluster is being adopted: finish or abort the adoption");
  }
  const manager = managerOf(metadata);
  if (manager !== undefined && isSourceManager(manager)) {
    yield blocker(`${manager} would create the cluster again: remove the source first`);
  } else if (manager !== undefined) {
    yield note(`${manager} manages the cluster: remove the cluster from the state of that tool`);
  }
  if (!isDetaching(metadata)) {
    for (const task of listResources(state, OngoingTask, { [LABEL_CLUSTER]: id })) {
      yield blocker(`an operation is in progress (${task.spec.title}): wait until it ends`);
    }
  }
  if (spec.features?.enableWorkloadProxy) {
    yield note("exposed services are no longer served, and the service exposer is deleted");
  }
  if (backupIntervalMs(spec, peekResource(state, EtcdBackupStatus, id)?.spec) > 0) {
    yield note('scheduled etcd backups end: schedule "talosctl etcd snapshot" instead');
  }
  yield note("kubeconfigs and talosconfigs that connect through the server stop working");
}

function hasPendingChange(state: StateView, { metadata }: Resource<typeof ClusterMachine>) {
  const config = peekResource(state, ClusterMachineConfig, metadata.id)?.spec;
  const applied = peekResource(state, ClusterMachineConfigStatus, metadata.id);
  if (metadata.phase !== "running" || !config || !applied || config.generationError) return true;
  return Boolean(applied.spec.applyingSha256 || applied.spec.gate) ||
    applied.spec.clusterMachineConfigSha256 !==
      createHash("sha256").update(config.data).digest("hex");
}

function* findInServices({ removed, leftovers, usesKubeSpan }: DetachedConfig, isOffline: boolean) {
  for (const place of leftovers) {
    yield blocker(`${place} names the server's tunnel address: change the patch that sets it`);
  }
  if (removed.has("discovery") && usesKubeSpan) {
    yield blocker(
      "KubeSpan needs the server's discovery service: patch in another discovery service, and turn " +
        "off the cluster feature useEmbeddedDiscoveryService",
    );
  } else if (removed.has("discovery")) {
    yield note(
      removed.get("discovery")?.hasOther
        ? "another discovery service replaces the server's"
        : "discovery is turned off",
    );
  }
  const services = [
    ["mirror", "registry mirror", "images come from their public registries"],
    ["time", "time server", "Talos uses its default time server"],
  ] as const;
  for (const [name, noun, fallback] of services) {
    if (removed.get(name)?.hasOther !== false) continue;
    yield isOffline
      ? blocker(`the server is the only ${noun} of this air-gapped site: patch in another ${noun}`)
      : note(`without the server's ${noun}, ${fallback}`);
  }
}

function* findInMachine(
  state: StateView,
  cluster: Resource<typeof Cluster>,
  machine: Resource<typeof ClusterMachine>,
  settings: DetachSettings,
) {
  const { id } = machine.metadata;
  const config = configOfMachine(state, id);
  // Once a detach has begun, the server no longer sees what its machines run.
  if (config === "" || !isDetaching(cluster.metadata) && hasPendingChange(state, machine)) {
    const status = sh`batuta ctl cluster status ${cluster.metadata.id}`;
    yield blocker(`a change is not rolled out yet: wait for it, or see "${status}"`);
  }
  const provider = peekResource(state, Link, id)?.metadata.labels[LABEL_INFRA_PROVIDER_ID];
  if (provider !== undefined) {
    yield blocker(
      `infrastructure provider "${provider}" would delete or wipe the machine: replace it with a ` +
        "machine that no provider manages",
    );
  }
  if (config === "") return;
  for (const { volumes, needsServer } of kmsOnlyMachines([[id, config]])) {
    if (!needsServer) continue;
    yield blocker(
      `only the server's KMS can unlock ${volumes.join(" and ")}: patch a tpm or nodeID key into ` +
        "slot 1 of each volume, and reboot the machine twice",
    );
  }
  const detached = detachConfig(config, settings);
  const reported = usesBalancer(cluster.metadata) ? ENDPOINT_FIELDS : [];
  const leftovers = detached.leftovers.filter((place) => !reported.includes(place));
  yield* findInServices({ ...detached, leftovers }, settings.isOffline);
  if (detachedSchematicOf(state, id) !== "") {
    yield note(
      "the installed image names the server, so Talos keeps trying to connect: use the exported " +
        "schematic for the next upgrade",
    );
  }
}

/** Checks the cluster and its machines. Equal findings of several machines are merged. */
export async function reportDetach(
  state: StateView,
  cluster: Resource<typeof Cluster>,
  settings: DetachSettings,
): Promise<{ blockers: string[]; notes: string[] }> {
  const ofMachines: (Finding & { readonly name: string })[] = [];
  const machines = listResources(state, ClusterMachine, { [LABEL_CLUSTER]: cluster.metadata.id });
  const slicer = new Slicer({ sliceMs: 5 });
  for (const machine of machines) {
    const name = nameOfMachine(state, machine.metadata.id);
    for (const each of findInMachine(state, cluster, machine, settings)) {
      ofMachines.push({ ...each, name });
    }
    await slicer.pause();
  }
  const merged = [...Map.groupBy(ofMachines, ({ text }) => text)].map(([text, group]) => {
    const names = listedNames(group.map(({ name }) => name), NAMES_SHOWN);
    return { isBlocker: group[0]?.isBlocker === true, text: `${names}: ${text}` };
  });
  const findings = [...findInCluster(state, cluster), ...merged];
  const texts = (wanted: boolean) =>
    findings.filter(({ isBlocker }) => isBlocker === wanted).map(({ text }) => text);
  return { blockers: texts(true), notes: texts(false) };
}
