// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps a copy of the discovery entries in the state.
 *
 * A node replaces its list of peers with the first message of a watch, so a restarted service must
 * not answer with an empty list. Expiry times are not stored: a renewal needs no write, and an
 * outage of any length expires nothing.
 *
 * @module
 */

import { createHash } from "node:crypto";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { listResources, putResource, removeResource } from "../../../lib/cosi/typed.ts";
import { DiscoveryAffiliate } from "../../../resources/cluster/discovery_affiliate.ts";
import type { AffiliateTable } from "./table.ts";

/** The TTL of a loaded entry, which equals the TTL that Talos asks for. */
const LOADED_TTL_MS = 30 * 60_000;

/** Limits the size of the transaction that concurrent writes share. */
const WRITES_AT_ONCE = 32;

/** Writes changed entries to the state in batches. */
export class AffiliateStore {
  readonly #state: StateCore;
  /** By resource ID. */
  readonly #unsaved = new Map<string, readonly [cluster: string, id: string]>();

  constructor(state: StateCore) {
    this.#state = state;
  }

  /** Fills the table with the stored entries. */
  load(table: AffiliateTable): void {
    for (const { spec } of listResources(this.#state, DiscoveryAffiliate)) {
      const { clusterKey, affiliateId: id, data, endpoints } = spec;
      try {
        table.update(clusterKey, { id, data, endpoints, ttlMs: LOADED_TTL_MS });
      } catch {
        // An interrupted save can leave a cluster over its limit. The next save deletes the entry.
        this.markChanged(clusterKey, id);
      }
    }
  }

  markChanged(cluster: string, id: string): void {
    const key = createHash("sha256").update(JSON.stringify([cluster, id])).digest("hex");
    this.#unsaved.set(key, [cluster, id]);
  }

  /** Saves the changed entries. After a failure, the next call tries the unsaved entries again. */
  async save(table: AffiliateTable): Promise<void> {
    const unsaved = [...this.#unsaved];
    for (let at = 0; at < unsaved.length; at += WRITES_AT_ONCE) {
      const batch = unsaved.slice(at, at + WRITES_AT_ONCE);
      const results = await Promise.allSettled(
        batch.map(([key, [cluster, id]]) => this.#saveEntry(table, key, cluster, id)),
      );
      for (const result of results) if (result.status === "rejected") throw result.reason;
    }
  }

  async #saveEntry(table: AffiliateTable, key: string, cluster: string, id: string): Promise<void> {
    this.#unsaved.delete(key);
    const entry = table.get(cluster, id);
    try {
      if (entry === undefined) return await removeResource(this.#state, DiscoveryAffiliate, key);
      const { data, endpoints } = entry;
      const spec = { clusterKey: cluster, affiliateId: id, data, endpoints };
      await putResource(this.#state, DiscoveryAffiliate, { id: key, spec });
    } catch (error) {
      this.markChanged(cluster, id);
      throw error;
    }
  }
}
