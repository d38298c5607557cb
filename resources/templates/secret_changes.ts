// SPDX-License-Identifier: AGPL-3.0-or-later

/** Computes the writes of the secrets that a template has decrypted from SOPS files. @module */

import type { Metadata } from "../../lib/cosi/resource.ts";
import { draftOf, newMetadata } from "../../lib/cosi/typed.ts";
import {
  ConfigSecret,
  listedSecrets,
  secretId,
  SOPS_SECRET_PREFIX,
} from "../config/config_secret.ts";
import { LABEL_CLUSTER } from "../labels.ts";
import { type DeferredChange, deletionOf, type TemplateChange } from "./template_change.ts";
import { type Existing, keyOf } from "./existing.ts";
import type { RenderedTemplate } from "./load.ts";

/** Whether a change writes or deletes a secret. No client can read that resource. */
export function isOfSecret({ resource }: TemplateChange): boolean {
  return resource.metadata.type === ConfigSecret.type;
}

/** Sets every secret. Only the server can tell which of them are unchanged. */
export function secretWrites({ cluster, secrets }: RenderedTemplate): TemplateChange[] {
  return [...secrets].map(([name, { value, source }]) => ({
    verb: "update",
    resource: draftOf(ConfigSecret, newMetadata(ConfigSecret, secretId(cluster, name)), {
      labels: { [LABEL_CLUSTER]: cluster },
      spec: { value },
    }),
    source,
  }));
}

/** Deletes the decrypted secrets that no patch or manifest lists after the changes. */
export function secretDeletions(
  cluster: string,
  existing: Existing,
  changes: readonly TemplateChange[],
): TemplateChange[] {
  const resources = new Map<string, Metadata>();
  for (const [key, { metadata }] of existing) {
    if (metadata.phase === "running" && metadata.labels[LABEL_CLUSTER] === cluster) {
      resources.set(key, metadata);
    }
  }
  const listed = () => new Set([...resources.values()].flatMap(listedSecrets));
  const before = listed();
  for (const { verb, resource: { metadata } } of changes) {
    if (verb === "delete") resources.delete(keyOf(metadata));
    else resources.set(keyOf(metadata), metadata);
  }
  return [...before.difference(listed())].filter((name) => name.startsWith(SOPS_SECRET_PREFIX)).map(
    (name) => deletionOf(newMetadata(ConfigSecret, secretId(cluster, name))),
  );
}

/** Deletes the secrets that become unused only with the deferred deletions, after all of those. */
export function deferredSecretDeletions(
  cluster: string,
  existing: Existing,
  changes: readonly TemplateChange[],
  deferred: readonly DeferredChange[],
): DeferredChange[] {
  const after = deferred.flatMap(({ verb, after }) => verb === "delete" ? after : []);
  if (after.length === 0) return [];
  const idOf = ({ resource }: TemplateChange): string => resource.metadata.id;
  const earlier = new Set(secretDeletions(cluster, existing, changes).map(idOf));
  return secretDeletions(cluster, existing, [...changes, ...deferred])
    .filter((change) => !earlier.has(idOf(change))).map((change) => ({ ...change, after }));
}
