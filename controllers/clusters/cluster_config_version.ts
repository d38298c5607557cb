// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Pins the version contract of a cluster to the Talos version that it was created with.
 *
 * Another contract would change generated defaults, and with them reboot running machines, so it
 * changes only on request. The image sources, and whether the cluster boots without the server, are
 * pinned for the same reason.
 *
 * @module
 */

import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { every, type FactsOf, first, named, one, quiet } from "../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../lib/cosi/plan.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import { talosMinor } from "../../lib/lang/version.ts";
import { isImporting } from "../../resources/cluster/adoption.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../resources/cluster/cluster_identity.ts";
import { allowsEmbeddedDiscovery } from "../../resources/cluster/embedded_discovery.ts";
import {
  ANNOTATION_IMAGE_SOURCES,
  ANNOTATION_IMPORT_INITIAL_TALOS,
  ANNOTATION_TALOS_VERSION,
  ANNOTATION_VERSION_CONTRACT,
} from "../../resources/labels.ts";
import { decideSources, formatSources } from "../../resources/cluster/image_sources.ts";
import { settingsOf } from "../../resources/cluster/settings.ts";
import { ClusterReason } from "../../resources/reasons/cluster.ts";
import { RiskPolicy } from "../../resources/risk/risk.ts";
import { pinSiteRevision, Site } from "../../resources/site/site.ts";
import { FeaturesConfig } from "../../resources/system/server.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { formatContract, parseContract } from "../../talos/config/contract.ts";
import { MACHINES_LEFT, planRelease } from "../shared/release.ts";
import { ClusterMove } from "../../resources/cluster/handover.ts";
import {
  ClusterConfigVersionContract,
  requestedContract,
} from "../../resources/cluster/contract.ts";

const INPUTS = {
  offered: named(OfferedTalosVersion, ({ spec }: Resource<typeof Cluster>) => spec.talosVersion),
  current: one(ClusterConfigVersion),
  request: one(ClusterConfigVersionContract),
  /** Written before the controllers start. */
  features: quiet(first(every(FeaturesConfig))),
  policy: quiet(first(every(RiskPolicy))),
  site: quiet(first(every(Site))),
  /** Written before the Cluster. */
  move: quiet(one(ClusterMove)),
  machinesLeft: MACHINES_LEFT,
};

/** The inputs of the decision, besides the cluster. */
export type ConfigVersionFacts = FactsOf<typeof INPUTS>;

/** Creates the controller that pins the version contract. */
export function clusterConfigVersionController(): Controller {
  return defineController({
    name: "cluster.ClusterConfigVersionController",
    primary: Cluster,
    inputs: INPUTS,
    output: ClusterConfigVersion,
    plansTeardown: true,
    // The server's config file may have changed.
    isEager: true,
    plan: planClusterConfigVersion,
  });
}

/** Derives the version contract once, and keeps the stored contract until a user asks for another. */
export function planClusterConfigVersion(
  cluster: Resource<typeof Cluster>,
  { offered, current, request, features, policy, site, move, machinesLeft }: ConfigVersionFacts,
): Plan<typeof ClusterConfigVersion> {
  const release = planRelease(cluster, machinesLeft);
  if (release !== undefined) return release;
  if (move?.spec.pinned !== undefined) {
    const { contract, initialContract, allowsEmbeddedDiscovery, annotations } = move.spec.pinned;
    const spec = {
      version: contract,
      initialVersion: initialContract,
      allowsEmbeddedDiscovery,
      bootsWithoutServer: move.spec.pinned.bootsWithoutServer,
    };
    return { kind: "write", annotations, spec };
  }
  const sources = decideSources(cluster, current, features);
  const annotations = {
    ...sources && { [ANNOTATION_IMAGE_SOURCES]: formatSources(sources) },
    ...pinSiteRevision(cluster, current, site),
  };
  const { metadata } = cluster;
  const spec = {
    allowsEmbeddedDiscovery: allowsEmbeddedDiscovery(cluster, current, features),
    // An import must generate the configurations that the machines run.
    bootsWithoutServer: settingsOf(metadata).bootWithoutServer ??
      current?.spec.bootsWithoutServer ??
      (policy?.spec.bootWithoutServer === true && !isImporting(metadata)),
  };
  const pin = (version: string, initialVersion = "") =>
    ({ kind: "write", annotations, spec: { ...spec, version, initialVersion } }) as const;
  // The machines of an imported cluster may have the contract of an earlier Talos version.
  const imported = isImporting(metadata) && metadata.annotations[ANNOTATION_VERSION_CONTRACT];
  if (imported) return pin(imported);
  const wanted = requestedContract(metadata, request);
  if (current !== undefined) {
    const initial = current.spec.initialVersion || current.spec.version;
    const version = wanted ?? current.spec.version;
    return talosMinor(version) > talosMinor(initial) ? pin(version, initial) : pin(initial);
  }
  if (offered === undefined) {
    return wait(ClusterReason.TalosVersionNotOffered(cluster.spec.talosVersion));
  }
  const version = offered.metadata.annotations[ANNOTATION_TALOS_VERSION] ?? offered.spec.version;
  // The patches that omnictl imports are differences from the defaults of this version.
  const initial = isImporting(metadata)
    ? metadata.annotations[ANNOTATION_IMPORT_INITIAL_TALOS]
    : "";
  return pin(formatContract(parseContract(wanted ?? (initial || version))));
}
