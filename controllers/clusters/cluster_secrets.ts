// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Generates or imports the secrets bundle of a cluster once, and updates it at each step of a CA rotation.
 *
 * @module
 */

import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { type FactsOf, one } from "../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../lib/cosi/plan.ts";
import { type Clock, validityOf } from "../../lib/base/clock.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import { isImporting } from "../../resources/cluster/adoption.ts";
import {
  ClusterConfigVersion,
  ClusterSecret,
  ImportedClusterSecret,
} from "../../resources/cluster/cluster_identity.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterReason } from "../../resources/reasons/cluster.ts";
import {
  bundleFromYaml,
  bundleToJson,
  generateBundle,
  type ServiceAccountKeyType,
} from "../../talos/config/secrets/bundle.ts";
import type { PrivateKey } from "../../talos/config/secrets/keys.ts";
import { parseContract } from "../../talos/config/contract.ts";
import { MACHINES_LEFT, planRelease } from "../shared/release.ts";
import { SecretRotation } from "../../resources/rotation/rotation.ts";
import { secretsDuring } from "../shared/rotation_steps.ts";
import { CA_LIFETIME_MS } from "../../talos/config/secrets/pki.ts";
import { RESTORED_FROM } from "./backup/restored_from.ts";

const INPUTS = {
  configVersion: one(ClusterConfigVersion),
  current: one(ClusterSecret),
  rotation: one(SecretRotation),
  restored: RESTORED_FROM,
  machinesLeft: MACHINES_LEFT,
};

/** The inputs of the decision, besides the cluster. */
export type ClusterSecretsFacts = FactsOf<typeof INPUTS> & {
  readonly imported?: Resource<typeof ImportedClusterSecret> | undefined;
};

/** The action that generates a secrets bundle. */
export interface MakeSecrets {
  /** The version contract, for example `v1.12`. */
  readonly contract: string;
}

/** The dependencies of the controller. */
export interface ClusterSecretsPorts {
  readonly clock: Clock;
  readonly serviceAccountKeyType?: ServiceAccountKeyType;
  readonly takeRsaKey?: (() => Promise<PrivateKey>) | undefined;
}

export function clusterSecretsController(
  { clock, serviceAccountKeyType, takeRsaKey }: ClusterSecretsPorts,
): Controller {
  return defineController({
    name: "cluster.ClusterSecretsController",
    primary: Cluster,
    inputs: { ...INPUTS, imported: one(ImportedClusterSecret) },
    output: ClusterSecret,
    // Key generation takes seconds of CPU time, so more concurrency would only delay the first
    // cluster.
    concurrency: 2,
    plansTeardown: true,
    plan: planClusterSecrets,
    act: async (_cluster, { contract }) => {
      const bundle = await generateBundle({
        contract: parseContract(contract),
        serviceAccountKeyType,
        takeRsaKey,
        ...validityOf(clock, CA_LIFETIME_MS),
      });
      return { data: new TextEncoder().encode(bundleToJson(bundle)) };
    },
  });
}

/** Keeps existing secrets, or generates them. */
export function planClusterSecrets(
  cluster: Resource<typeof Cluster>,
  { configVersion, current, rotation, restored, imported, machinesLeft }: ClusterSecretsFacts,
): Plan<typeof ClusterSecret, MakeSecrets> {
  const release = planRelease(cluster, machinesLeft);
  if (release !== undefined) return release;
  if (current !== undefined) return { kind: "write", ...secretsDuring(rotation, current.spec) };
  if (isImporting(cluster.metadata)) {
    if (imported === undefined) {
      return wait(ClusterReason.WaitingForDependency("the secrets of the running cluster"));
    }
    const data = new TextEncoder().encode(bundleToJson(bundleFromYaml(imported.spec.data)));
    return { kind: "write", spec: { data, imported: true } };
  }
  if (restored !== undefined) return { kind: "write", spec: { data: restored.spec.secrets } };
  if (configVersion === undefined) {
    return wait(ClusterReason.WaitingForDependency("the cluster's Talos version contract"));
  }
  return { kind: "write", spec: {}, action: { contract: configVersion.spec.version } };
}
