// SPDX-License-Identifier: AGPL-3.0-or-later

/** Opens the store of a stopped server, for commands that rewrite all its records. @module */

import { CodedError } from "../../base/errors.ts";
import type { RawResource } from "../state/raw_resource.ts";
import { closeAfter, type Store } from "../state/store.ts";
import type { StateKeys } from "./codec.ts";
import { startEtcd } from "./etcd/child.ts";
import type { Pem } from "../../base/certificate_files.ts";
import { openEtcdStore } from "./etcd/store.ts";
import { openKvStore } from "./kv/store.ts";
import { openSqliteStore } from "./sqlite/store.ts";

/** The location of a state. */
export type StoreTarget =
  | { readonly kind: "sqlite"; readonly path: string }
  | { readonly kind: "kv"; readonly path: string | undefined }
  | {
    readonly kind: "etcd";
    readonly endpoints: readonly string[];
    readonly prefix: string;
    readonly tls: Pem;
  }
  | {
    readonly kind: "etcd child";
    readonly dataDirectory: string;
    readonly binary: string | undefined;
    readonly prefix: string;
  };

/** The size limits of one commit, unless the store has its own. */
const BATCH = { changes: 512, bytes: 4 << 20 };

/**
 * Opens a store, and creates it if it is missing.
 *
 * @param doing Completes "Cannot" in errors, and is the name that servers on standby see.
 */
export async function openStopped(
  target: StoreTarget,
  keys: StateKeys,
  doing: string,
): Promise<Store> {
  switch (target.kind) {
    case "kv":
      return await openKvStore({ ...target, keys });
    case "etcd":
      return await openStoppedEtcd(target, keys, doing);
    case "etcd child":
      return await openEtcdChild(target, keys, doing);
    case "sqlite":
      return await openSqliteStore({ ...target, keys });
  }
}

async function openStoppedEtcd(
  target: StoreTarget & { readonly kind: "etcd" },
  keys: StateKeys,
  doing: string,
): Promise<Store> {
  const stop = new AbortController();
  let active: string | undefined;
  try {
    return await openEtcdStore({
      ...target,
      keys,
      identity: `a command to ${doing}`,
      signal: stop.signal,
      onStandby(who) {
        active = who;
        stop.abort();
      },
      onLost: () => {},
    });
  } catch (error) {
    if (active === undefined) throw error;
    throw new CodedError(
      "failedPrecondition",
      `Cannot ${doing}: server "${active}" is active; stop all servers first`,
    );
  }
}

/** Starts a temporary etcd. This fails while a server's etcd is using the data directory. */
async function openEtcdChild(
  target: StoreTarget & { readonly kind: "etcd child" },
  keys: StateKeys,
  doing: string,
): Promise<Store> {
  const child = await startEtcd(target);
  try {
    const store = await openEtcdStore({
      endpoints: [child.endpoint],
      prefix: target.prefix,
      keys,
      identity: `a command to ${doing}`,
      isAlone: true,
      onLost: () => {},
    });
    return closeAfter(store, child);
  } catch (error) {
    await child.close();
    throw error;
  }
}

/** Splits resources into batches that a store accepts. */
export function* batchesFor(
  store: Store,
  resources: readonly RawResource[],
): Iterable<readonly RawResource[]> {
  const limits = store.batchLimits ?? BATCH;
  let batch: RawResource[] = [];
  let bytes = 0;
  for (const resource of resources) {
    bytes += resource.messageSize;
    if (batch.length === limits.changes || (batch.length > 0 && bytes > limits.bytes)) {
      yield batch;
      batch = [];
      bytes = resource.messageSize;
    }
    batch.push(resource);
  }
  if (batch.length > 0) yield batch;
}
