// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads and writes the inventory of a manifest set: a ConfigMap whose keys list the set's objects.
 * It is stored in the cluster, so an etcd backup contains it together with the objects.
 *
 * @module
 */

import { decodeKeyName, type ObjectName } from "../../../lib/lang/yaml/manifests.ts";
import { asText, asTree, type Tree, valueAt } from "../objects.ts";
import type { ObjectClient, ObjectRef } from "./object_client.ts";

/** The annotation that names the inventory which owns an object. */
export const OWNER = "config.k8s.io/owning-inventory";

/** The name prefix of this server's inventories. */
export const OWN_INVENTORY = "batuta-";

/** The ConfigMap of an inventory or a release record. */
export function configMapRef(name: string): ObjectRef {
  return { group: "", version: "v1", kind: "ConfigMap", namespace: "kube-system", name };
}

/** The name of the inventory that owns an object, or an empty string. */
export function ownerOf(object: Tree | undefined): string {
  return asText(valueAt(object, "metadata", "annotations", OWNER));
}

/** Parses an inventory key into the name of an object. */
export function parseObjectKey(key: string): ObjectName | undefined {
  const [, namespace = "", name, group = "", kind = ""] =
    /^([a-z0-9-]*)_(.+)_([a-z0-9.-]*)_([^_]+)$/.exec(key) ?? [];
  return name === undefined ? undefined : { namespace, name: decodeKeyName(name), group, kind };
}

/** Reads the keys of an inventory. A missing inventory has no keys. */
export async function readInventory(client: ObjectClient, name: string): Promise<Set<string>> {
  return new Set(Object.keys(asTree((await client.find(configMapRef(name)))?.data)));
}

/** Replaces the keys; an inventory without any is deleted. */
export async function writeInventory(
  client: ObjectClient,
  name: string,
  keys: ReadonlySet<string>,
  fieldManager: string,
): Promise<void> {
  const ref = configMapRef(name);
  const live = await client.find(ref);
  if (keys.size === 0) return live && await client.remove(ref, live);
  const data = Object.fromEntries([...keys].map((key) => [key, ""]));
  // Talos and talosctl write the same ConfigMap by Update, and so own its keys too. A server-side
  // apply would keep every key that it leaves out.
  if (live !== undefined) return await client.replace(ref, { ...live, data }, fieldManager);
  const metadata = { name, namespace: ref.namespace };
  await client.apply(ref, { apiVersion: "v1", kind: ref.kind, metadata, data }, {
    fieldManager,
    isDryRun: false,
    isForced: true,
  });
}
