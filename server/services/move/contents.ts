// SPDX-License-Identifier: AGPL-3.0-or-later

/** Collects what a cluster takes with it to another server. @module */

import { create, toBinary } from "@bufbuild/protobuf";
import { createHash } from "node:crypto";
import { VERSION } from "../../../lib/base/version.ts";
import { refOf, type ResourceType } from "../../../lib/cosi/resource.ts";
import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import {
  listResources,
  peekResource,
  selectionOf,
  type StateView,
} from "../../../lib/cosi/typed.ts";
import {
  type ClusterMoveSpec,
  ClusterMoveSpec_Phase as Phase,
  type MovedCluster,
  MovedClusterSchema,
  PinnedSettingsSchema,
} from "../../../proto/gen/batuta/move_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterImportStatus } from "../../../resources/cluster/handover.ts";
import { sourcesOf } from "../../../resources/cluster/image_sources.ts";
import {
  ClusterEndpoint,
  LoadBalancerConfig,
} from "../../../resources/cluster/cluster_endpoint.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { DEFINITION } from "../../../resources/cluster/move_rules.ts";
import { addressOf } from "../../../resources/cluster/own_endpoint.ts";
import { allocationOf } from "../../../resources/cluster/set_allocation.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { MachineAssignment } from "../../../resources/config/machine_assignment.ts";
import { KubernetesManifestGroupStatus } from "../../../resources/kubernetes/manifests.ts";
import { LABEL_CLUSTER, LABEL_MACHINE } from "../../../resources/labels.ts";
import { Link, NodeUniqueToken } from "../../../resources/link/link.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { ClusterReleaseStatus } from "../../../resources/release/cluster_release_status.ts";
import {
  ClusterSite,
  factorySecretId,
  SiteRevision,
  siteRevisionOf,
  SiteSecret,
} from "../../../resources/site/site.ts";
import { safeguardsOf } from "./server_defaults.ts";
import { isActive } from "../../../resources/inactive.ts";

/** The types that move, in the order in which the target writes them. */
export const MOVED_TYPES: readonly ResourceType[] = [
  ...DEFINITION.id,
  ConfigSecret,
  MachineClass,
  MachineAssignment,
  ...DEFINITION.machine,
  ...DEFINITION.label,
  // Without it, one-time manifests and Helm hooks would run again, and nothing would be pruned.
  KubernetesManifestGroupStatus,
  // Without it, a release channel would install a release again that a user has rolled back.
  ClusterReleaseStatus,
  // A machine keeps its tunnel address, so its certificates stay and no service restarts. The Link
  // comes after the MachineSetNode, or a machine class could allocate the machine.
  Link,
  // With one token, either server admits a machine that reboots during the move.
  NodeUniqueToken,
];

/** The resources that move with a cluster, in the order of {@linkcode MOVED_TYPES}. */
export function resourcesOf(state: StateView, name: string): RawResource[] {
  const labels = { [LABEL_CLUSTER]: name };
  const machines = listResources(state, MachineSetNode, labels).map(({ metadata }) => metadata.id);
  const classes = listResources(state, MachineSet, labels).flatMap((set) =>
    allocationOf(set)?.name ?? []
  );
  const labelled = [...DEFINITION.label, ConfigSecret, KubernetesManifestGroupStatus];
  const found = MOVED_TYPES.flatMap((type) => {
    if (!labelled.includes(type)) {
      const ids = DEFINITION.id.includes(type) || type === ClusterReleaseStatus
        ? [name]
        : type === MachineClass
        ? classes
        : machines;
      return ids.flatMap((id) => state.peek(refOf(type, id)) ?? []);
    }
    const ofMachines = type === ConfigPatch ? machines.map((id) => ({ [LABEL_MACHINE]: id })) : [];
    return [labels, ...ofMachines].flatMap((each) => state.snapshot(type, selectionOf(each)));
  });
  return [...new Set(found)].filter(isActive);
}

/** The hash by which two servers compare a SiteSecret; empty if there is none. */
export function hashOfSiteSecret(state: StateView, id: string): string {
  const value = peekResource(state, SiteSecret, id)?.spec.value;
  return value ? createHash("sha256").update(value).digest("hex") : "";
}

/** The control plane endpoint in the configurations of a cluster. */
export function endpointOf(state: StateView, name: string): string {
  const balancer = peekResource(state, LoadBalancerConfig, name)?.spec.siderolinkEndpoint ?? "";
  return addressOf(peekResource(state, Cluster, name)?.metadata.annotations, balancer).endpoint;
}

/** The site settings that a cluster uses, if any. */
export function siteOf(state: StateView, name: string) {
  const revision = siteRevisionOf(
    peekResource(state, ClusterSite, name),
    peekResource(state, ClusterConfigVersion, name),
  );
  return peekResource(state, SiteRevision, revision ?? "")?.spec;
}

/** Describes a cluster for the target. Without `secrets`, its hidden resources have no content. */
export function describeCluster(
  state: StateView,
  name: string,
  move: ClusterMoveSpec,
  secrets = "",
): MovedCluster {
  const version = peekResource(state, ClusterConfigVersion, name);
  const site = siteOf(state, name);
  const withheld = secrets ? [] : MOVED_TYPES.filter(({ access }) => access === "hidden");
  const pinned = create(PinnedSettingsSchema, {
    installers: peekResource(state, ClusterImportStatus, name)?.spec.installers ?? {},
    ownAddresses: peekResource(state, ClusterEndpoint, name)?.spec.ownAddresses?.byMachine ?? {},
    ...version && {
      contract: version.spec.version,
      initialContract: version.spec.initialVersion,
      allowsEmbeddedDiscovery: version.spec.allowsEmbeddedDiscovery,
      bootsWithoutServer: version.spec.bootsWithoutServer,
      annotations: version.metadata.annotations,
    },
  });
  return create(MovedClusterSchema, {
    name,
    move: { ...move, phase: Phase.RECEIVING, pinned },
    serverVersion: VERSION,
    resources: resourcesOf(state, name).map(
      ({ metadata: { type, id, labels, annotations, version }, protoSpec }) => {
        const spec = withheld.some((each) => each.type === type) ? new Uint8Array() : protoSpec;
        return { type, id, labels, annotations, version, spec };
      },
    ),
    endpoint: endpointOf(state, name),
    secrets,
    safeguards: safeguardsOf(state, name),
    ...site && { site: toBinary(SiteRevision.schema, site) },
    proxyPasswordSha256: hashOfSiteSecret(state, site?.proxy?.passwordRevision ?? ""),
    factoryCredentialsSha256: hashOfSiteSecret(
      state,
      factorySecretId(sourcesOf(version)?.credentialsRevision ?? 0),
    ),
  });
}
