// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the clusters that use the KMS, through the feature `diskEncryption` or a config patch.
 *
 * @module
 */

import { KMS_ENDPOINT } from "../../../lib/base/tunnel.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { encryptedVolumes, isServerKey } from "../../../talos/config/encryption.ts";
import { parseDocuments } from "../../../talos/config/documents.ts";
import { namesKms } from "../../join/registered_machine.ts";
import { hasRootKey } from "./keys.ts";

/** Whether the KMS seals, or is going to seal, a volume of the cluster. */
export function usesKms(state: StateView, cluster: string): boolean {
  return hasFeature(state, cluster) || configsWithKms(state, cluster).length > 0;
}

/** The clusters with the feature, or with a volume of this kind that only the KMS unlocks. */
export function clustersNeedingKms(state: StateCore, volume: "STATE" | "anyVolume"): string[] {
  const needsKms = (config: string): boolean =>
    [...encryptedVolumes(parseDocuments(config))].some(([name, keys]) =>
      (volume === "anyVolume" || name === volume) && keys.every(isServerKey)
    );
  return listResources(state, Cluster).map(({ metadata }) => metadata.id).filter((cluster) =>
    hasFeature(state, cluster) || hasRootKey(state) && configsWithKms(state, cluster).some(needsKms)
  );
}

function hasFeature(state: StateView, cluster: string): boolean {
  return peekResource(state, Cluster, cluster)?.spec.features?.diskEncryption === true;
}

/** The applied configurations count too, because a generated one may be refused or still wait. */
function configsWithKms(state: StateView, cluster: string): string[] {
  const labels = { [LABEL_CLUSTER]: cluster };
  const generated = listResources(state, ClusterMachineConfig, labels)
    .filter(namesKms).map(({ spec }) => new TextDecoder().decode(spec.data));
  const applied = listResources(state, ClusterMachineConfigStatus, labels)
    .map(({ spec }) => spec.redactedCurrentMachineConfig)
    .filter((text) => text.includes(KMS_ENDPOINT));
  return [...generated, ...applied];
}
