// SPDX-License-Identifier: AGPL-3.0-or-later

/** Write-only secrets, and how patches and manifest groups select them. @module */

import { defineResource, type Metadata, type Resource } from "../../lib/cosi/resource.ts";
import { ConfigSecretSpecSchema } from "../../proto/gen/batuta/secret_pb.ts";
import { ANNOTATION_SECRETS } from "../labels.ts";

/**
 * A write-only secret for the patches and manifests of one cluster, or a credential for one origin;
 * the ID is `CLUSTER/NAME` or `ORIGIN/NAME`. Clients use `batuta ctl secret`.
 */
export const ConfigSecret = defineResource({
  type: "ConfigSecrets.batuta.altlinux.org",
  namespace: "default",
  schema: ConfigSecretSpecSchema,
  writer: "server/services/secrets/service.ts",
  access: "hidden",
  display: { sensitive: true },
});

/** The annotation that has a secret's version in the change history, which never has its value. */
export const HISTORY_VERSION_KEY = "version";

/** The start of the names of the secrets that a template decrypts from SOPS files. */
export const SOPS_SECRET_PREFIX = "sops.";

/** The ID of a cluster's secret. */
export function secretId(cluster: string, name: string): string {
  return `${cluster}/${name}`;
}

/** The name of a secret within its cluster. */
export function secretNameOf({ id }: Pick<Metadata, "id">): string {
  return id.slice(id.lastIndexOf("/") + 1);
}

/** The cluster or origin that a secret belongs to. */
export function secretScopeOf({ id }: Pick<Metadata, "id">): string {
  return id.slice(0, id.lastIndexOf("/"));
}

/** The cluster of a scope; `undefined` for an origin. */
export function clusterOfScope(scope: string): string | undefined {
  return scope.includes("://") ? undefined : scope;
}

/** Names a secret in a message. */
export function describeSecret({ cluster, name }: { cluster: string; name: string }): string {
  return `secret "${name}" of ${clusterOfScope(cluster) ? "cluster " : ""}"${cluster}"`;
}

/** The distinct names in a resource's secrets annotation. */
export function listedSecrets({ annotations }: Pick<Metadata, "annotations">): string[] {
  const names = annotations[ANNOTATION_SECRETS]?.split(/[\s,;]+/) ?? [];
  return [...new Set(names)].filter((name) => name !== "");
}

/** Selects the secrets that a resource lists from those of its cluster. */
export function selectSecrets(
  metadata: Metadata,
  ofCluster: readonly Resource<typeof ConfigSecret>[],
): { found: Map<string, { value: string; version: number }>; missing: string | undefined } {
  const names = listedSecrets(metadata);
  const found = new Map(
    ofCluster.filter((secret) => names.includes(secretNameOf(secret.metadata))).map((
      { metadata, spec: { value } },
    ) => [secretNameOf(metadata), { value, version: metadata.version }]),
  );
  return { found, missing: names.find((name) => !found.has(name)) };
}

/** The current and earlier values of secrets, for masking. */
export function valuesOf(secrets: readonly Resource<typeof ConfigSecret>[]): string[] {
  return secrets.flatMap(({ spec }) => [spec.value, ...spec.previousValues]);
}

/** The five earlier values that the next version of a secret keeps. */
export function previousValuesAfter(stored: Resource<typeof ConfigSecret> | undefined): string[] {
  return valuesOf(stored ? [stored] : []).slice(0, 5);
}
