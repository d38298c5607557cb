// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { objectKey, parseManifests } from "../../../lib/lang/yaml/manifests.ts";
import type { Tree } from "../objects.ts";
import { OWNER, readInventory } from "./inventory.ts";
import type { ObjectClient, ObjectRef } from "./object_client.ts";
import { syncManifests, type SyncOptions } from "./sync.ts";

const OPTIONS: SyncOptions = {
  inventory: "inventory",
  fieldManager: "test",
  isDryRun: false,
  isForced: true,
  adopts: "unowned",
  leftovers: "delete",
};

function clientOf(stored: Map<string, Tree>, deleted: string[]): ObjectClient {
  return {
    isNamespaced: ({ kind }: ObjectRef) => Promise.resolve(kind !== "Namespace"),
    find: (ref: ObjectRef) => Promise.resolve(stored.get(objectKey(ref))),
    apply: (ref: ObjectRef, object: Tree) => {
      stored.set(objectKey(ref), object);
      return Promise.resolve(object);
    },
    replace: (ref: ObjectRef, object: Tree) =>
      Promise.resolve(void stored.set(objectKey(ref), object)),
    remove: (ref: ObjectRef) => {
      stored.delete(objectKey(ref));
      return Promise.resolve(void deleted.push(ref.name));
    },
  } as unknown as ObjectClient;
}

/** Applies the objects and then an empty set. Returns what is deleted, and what is kept and why. */
async function prune(
  objects: readonly string[],
  options: Partial<SyncOptions>,
  stored = new Map<string, Tree>(),
): Promise<string[]> {
  const deleted: string[] = [];
  const client = clientOf(stored, deleted);
  for (const manifests of [parseManifests(objects.join("\n---\n")), []]) {
    for await (const each of syncManifests(client, manifests, { ...OPTIONS, ...options })) {
      if (each.keptFor) deleted.push(`${each.ref.name} kept: ${each.keptFor}`);
    }
  }
  deepStrictEqual(await readInventory(client, OPTIONS.inventory), new Set());
  return deleted.filter((name) => name !== OPTIONS.inventory).sort();
}

function objectOf(kind: string, name: string, policy = "", namespace = ""): string {
  const annotations = { "helm.sh/resource-policy": policy };
  return JSON.stringify({ apiVersion: "v1", kind, metadata: { name, namespace, annotations } });
}

Deno.test("pruning keeps an object with Helm's resource policy, as Helm spells it", async () => {
  const policies = { a: "keep", b: " Keep ", c: "", d: "delete" };
  const secrets = Object.entries(policies).map(([name, policy]) =>
    objectOf("Secret", name, policy)
  );
  deepStrictEqual(await prune(secrets, {}), ["a kept: helm", "b kept: helm", "c", "d"]);
});

Deno.test("pruning deletes only the data that the user has agreed to lose", async () => {
  const objects = [
    objectOf("Namespace", "shop"),
    objectOf("PersistentVolumeClaim", "claim"),
    objectOf("ConfigMap", "map"),
  ];
  deepStrictEqual(await prune(objects, {}), ["claim kept: data", "map", "shop kept: data"]);
  deepStrictEqual(await prune(objects, { mayLoseData: ({ name }) => name === "shop" }), [
    "claim kept: data",
    "map",
    "shop",
  ]);
});

Deno.test("pruning does not delete a kept object through its namespace", async () => {
  const objects = [objectOf("Namespace", "shop"), objectOf("Secret", "key", "keep", "shop")];
  deepStrictEqual(await prune(objects, { mayLoseData: () => true }), [
    "key kept: helm",
    "shop kept: inUse",
  ]);
});

Deno.test("pruning deletes an object outside the inventory only if it is named and has no owner", async () => {
  const refOf = (name: string) => ({ group: "", kind: "ConfigMap", namespace: "default", name });
  const stored = new Map(
    Object.entries({ free: "", owned: "other", unnamed: "" }).map(([name, owner]) => [
      objectKey(refOf(name)),
      { metadata: { name, namespace: "default", annotations: { [OWNER]: owner } } },
    ]),
  );
  const unlisted = ["free", "owned", "absent"].map(refOf);
  deepStrictEqual(await prune([], { unlisted, isDryRun: true }, stored), []);
  deepStrictEqual(await prune([], { unlisted }, stored), ["free"]);
});

Deno.test("pruning keeps an object outside the inventory if another tool has written it", async () => {
  const own = { manager: OPTIONS.fieldManager };
  const writers = {
    untouched: [own, { manager: "kube-controller-manager", subresource: "status" }],
    adopted: [own, { manager: "kubectl-client-side-apply" }],
    replaced: [{ manager: "helm" }],
  };
  const refOf = (name: string) => ({ group: "apps", kind: "DaemonSet", namespace: "a", name });
  const stored = new Map(
    Object.entries(writers).map(([name, managedFields]) => [
      objectKey(refOf(name)),
      { metadata: { name, namespace: "a", managedFields } },
    ]),
  );
  const results = await prune([], { unlisted: Object.keys(writers).map(refOf) }, stored);
  deepStrictEqual([...new Set(results)].sort(), [
    "adopted kept: foreign",
    "replaced kept: foreign",
    "untouched",
  ]);
});

Deno.test("a sync neither applies nor prunes an object of a deployment tool", async () => {
  const writers = {
    flux: { manager: "kustomize-controller" },
    injected: { manager: "cert-manager-cainjector" },
    observed: { manager: "helm-controller", subresource: "status" },
  };
  const annotations = { [OWNER]: OPTIONS.inventory };
  const stored = new Map(
    Object.entries(writers).map(([name, entry]) => [
      objectKey({ group: "", kind: "Secret", namespace: "default", name }),
      { metadata: { name, namespace: "default", annotations, managedFields: [entry] } },
    ]),
  );
  const objects = Object.keys(writers).map((name) => objectOf("Secret", name));
  deepStrictEqual(await prune(objects, {}, stored), ["flux kept: foreign", "injected", "observed"]);
});

Deno.test("pruning needs an inventory, an object that is still its own, and an applied set", async () => {
  const old = objectKey({ group: "", kind: "Secret", namespace: "default", name: "old" });
  type Change = (stored: Map<string, Tree>, client: ObjectClient) => unknown;
  const refuse = (call: "find" | "apply", name: string): Change => (_stored, client) => {
    const real = client[call] as (ref: ObjectRef, ...rest: unknown[]) => Promise<unknown>;
    Object.assign(client, {
      [call]: (ref: ObjectRef, ...rest: unknown[]) =>
        ref.name === name
          ? Promise.reject(new CodedError("permissionDenied", "Forbidden"))
          : real(ref, ...rest),
    });
  };
  const recreate = (annotations: Tree): Change => (stored) =>
    stored.set(old, { metadata: { name: "old", namespace: "default", annotations } });
  const cases: Readonly<Record<string, readonly [Change, string[]]>> = {
    "replaced by its successor": [() => {}, ["old"]],
    "created again by a user": [recreate({}), []],
    "moved to another inventory": [recreate({ [OWNER]: "other" }), []],
    "the inventory is lost": [
      (stored) => stored.forEach((_, key) => key === old || stored.delete(key)),
      [],
    ],
    "unreadable": [refuse("find", "old"), []],
    "its successor is refused": [refuse("apply", "new"), []],
  };
  for (const [name, [change, expected]] of Object.entries(cases)) {
    const [stored, deleted] = [new Map<string, Tree>(), [] as string[]];
    const client = clientOf(stored, deleted);
    const sync = (secret: string) =>
      Array.fromAsync(syncManifests(client, parseManifests(objectOf("Secret", secret)), OPTIONS));
    await sync("old");
    change(stored, client);
    await sync("new");
    deepStrictEqual(deleted, expected, name);
  }
});
