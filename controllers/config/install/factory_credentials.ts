// SPDX-License-Identifier: AGPL-3.0-or-later

/** Gives machines the credentials with which they pull the installer from the factory. @module */

import { derived, follow, type Found, type Input } from "../../../lib/cosi/inputs.ts";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import type { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { sourcesOf } from "../../../resources/cluster/image_sources.ts";
import { factorySecretId, SiteSecret } from "../../../resources/site/site.ts";
import type { SecretValue } from "../../../talos/config/secret_values.ts";
import type { PlainDocument } from "../../../talos/config/site.ts";

/** The name under which redacted configurations show the password. Users cannot choose it. */
const SECRET_NAME = "_image-factory";

/** The credentials for the factory of a cluster. */
export interface FactoryCredentials {
  readonly host: string;
  readonly username: string;
  readonly password: SecretValue;
}

/** Patches with a reference to the password, and the password. */
export interface FactoryLogin {
  readonly patches: readonly PlainDocument[];
  readonly secrets: readonly (readonly [string, SecretValue])[];
}

/** An input: the credentials that a cluster has pinned. A stored revision never changes. */
export function pinnedCredentials<T extends ResourceType>(
  version: Input<T, Found<typeof ClusterConfigVersion>>,
) {
  const secret = follow(version, SiteSecret, (found) => {
    const revision = sourcesOf(found)?.credentialsRevision;
    return revision ? factorySecretId(revision) : undefined;
  });
  return derived({ version, secret }, ({ version, secret }): FactoryCredentials | undefined => {
    const pinned = sourcesOf(version);
    if (pinned === undefined || secret === undefined) return undefined;
    const [username = "", value = ""] = secret.spec.value.split(":").map(decodeURIComponent);
    const password = { value, version: pinned.credentialsRevision };
    return { host: new URL(pinned.factory).host, username, password };
  });
}

/**
 * Renders the credentials for a machine.
 *
 * @param hasDocument Whether the machine reads `RegistryAuthConfig`, which Talos 1.12 added.
 */
export function factoryLoginOf(
  credentials: FactoryCredentials | undefined,
  hasDocument: boolean,
): FactoryLogin {
  if (credentials === undefined) return { patches: [], secrets: [] };
  const { host: name, username, password } = credentials;
  const auth = { username, password: `$(secret:@${SECRET_NAME})` };
  return {
    patches: [
      hasDocument
        ? { apiVersion: "v1alpha1", kind: "RegistryAuthConfig", name, ...auth }
        : { machine: { registries: { config: { [name]: { auth } } } } },
    ],
    secrets: [[SECRET_NAME, password]],
  };
}
