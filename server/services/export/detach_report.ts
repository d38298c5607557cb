// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds what would stop working if a cluster were detached from the server. @module */

import { listAvoidedNodes } from "../../../controllers/kubernetes/awaiting_drain.ts";
import { sh } from "../../../lib/base/shell.ts";
import type { Metadata, Resource } from "../../../lib/cosi/resource.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { backupIntervalMs, EtcdBackupStatus } from "../../../resources/backup/etcd_backups.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMove } from "../../../resources/cluster/handover.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import {
  detachConfig,
  type DetachedConfig,
  isTunnelUrl,
  type ServerServices,
} from "../../../talos/config/detach.ts";
import { kmsOnlyMachines } from "../../../talos/config/encryption.ts";
import {
  blocker,
  note,
  type Report,
  reportHandover,
  type ReportOptions,
} from "./handover_report.ts";
import { configOfMachine, detachedSchematicOf } from "./machines.ts";

/** The services of this server, as one cluster sees them. */
export interface DetachSettings extends ServerServices {
  /** The site has no Internet access, so public services cannot replace those of the server. */
  readonly isOffline: boolean;
}

/** No patch can set the endpoint, and the cluster has its own blocker for it. */
const ENDPOINT_FIELDS = ["cluster.controlPlane.endpoint", "KubeClusterConfig.endpoint"];

function usesBalancer({ annotations }: Metadata): boolean {
  const endpoint = annotations[SETTINGS.endpoint.key];
  return endpoint === undefined || isTunnelUrl(endpoint);
}

function* findInCluster(state: StateView, { metadata, spec }: Resource<typeof Cluster>) {
  const { id } = metadata;
  if (peekResource(state, ClusterMove, id)) {
    yield blocker("the cluster is moving between servers: finish or abort the move");
  }
  // Nobody would finish the rollout, or remove the taint of the Nodes that wait.
  if (listAvoidedNodes(state, id, Date.now()).size > 0) {
    yield blocker(
      `nodes wait for their drain: wait until the rollout ends, or see "${sh`batuta ctl rollout status ${id}`}"`,
    );
  }
  if (usesBalancer(metadata)) {
    yield blocker(
      "the control plane endpoint is the server's load balancer: set up a VIP or a DNS name, and " +
        `run "${sh`batuta ctl cluster set ${id} --control-plane-endpoint URL`}"`,
    );
  }
  if (spec.features?.enableWorkloadProxy) {
    yield note("exposed services are no longer served, and the service exposer is deleted");
  }
  if (backupIntervalMs(spec, peekResource(state, EtcdBackupStatus, id)?.spec) > 0) {
    yield note('scheduled etcd backups end: schedule "talosctl etcd snapshot" instead');
  }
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
  id: string,
  settings: DetachSettings,
) {
  const config = configOfMachine(state, id);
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

/** Checks the cluster and its machines. */
export function reportDetach(
  state: StateView,
  cluster: Resource<typeof Cluster>,
  settings: DetachSettings,
  options: ReportOptions = {},
): Promise<Report> {
  return reportHandover(
    state,
    cluster,
    findInCluster(state, cluster),
    (id) => findInMachine(state, cluster, id, settings),
    options,
  );
}
