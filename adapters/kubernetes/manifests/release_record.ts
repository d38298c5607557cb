// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores the progress of a set with Helm hooks in a ConfigMap. Like Helm's own record it is in the
 * cluster, so it matches the objects after a restore of either etcd or the server.
 *
 * @module
 */

import { asText, asTree } from "../objects.ts";
import { configMapRef } from "./inventory.ts";
import type { ObjectClient } from "./object_client.ts";

const FIELDS = ["inventory", "digest", "run", "retry", "pre", "post", "step", "failure"] as const;

/** One installation or upgrade. */
export interface ReleaseRecord {
  /** The inventory of the set that wrote the record. */
  readonly inventory: string;
  /** Identifies the content. */
  readonly digest: string;
  /** A random value that marks the hooks which this attempt created. */
  readonly run: string;
  /** The user's retry value when this attempt began. */
  readonly retry: string;
  /** The events before and after the ordinary objects, such as `pre-install`. */
  readonly pre: string;
  readonly post: string;
  /** `pre`, `post` or `done`. The ordinary objects are applied from `post` on. */
  readonly step: string;
  /** How many hooks of the step have succeeded. */
  readonly succeeded: number;
  /** Why the next hook of the step has failed, or an empty string. */
  readonly failure: string;
}

/** Reads a record, if there is one. */
export async function readRelease(
  client: ObjectClient,
  name: string,
): Promise<ReleaseRecord | undefined> {
  const live = await client.find(configMapRef(name));
  if (live === undefined) return undefined;
  const data = asTree(live.data);
  const texts = Object.fromEntries(FIELDS.map((field) => [field, asText(data[field])]));
  return {
    ...texts as Record<(typeof FIELDS)[number], string>,
    succeeded: Number(data.succeeded) || 0,
  };
}

/** Creates or replaces a record. */
export async function writeRelease(
  client: ObjectClient,
  name: string,
  record: ReleaseRecord,
  fieldManager: string,
): Promise<void> {
  const ref = configMapRef(name);
  await client.apply(ref, {
    apiVersion: "v1",
    kind: ref.kind,
    metadata: { name, namespace: ref.namespace },
    data: { ...record, succeeded: String(record.succeeded) },
  }, { fieldManager, isDryRun: false, isForced: true });
}

/** Deletes a record, if there is one. */
export async function deleteRelease(client: ObjectClient, name: string): Promise<void> {
  const live = await client.find(configMapRef(name));
  if (live !== undefined) await client.remove(configMapRef(name), live);
}
