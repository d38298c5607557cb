// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Two servers with one state file: the second is refused, and the first keeps running.
 *
 * @module
 */

import { match, rejects, strictEqual } from "node:assert/strict";
import { Cluster } from "../../resources/cluster/cluster.ts";
import {
  createResource,
  listResources,
  startServerProcess,
  TALOS_VERSION,
} from "../support/server_process.ts";
import { WITH_FULL_TIER } from "../support/full_tier.ts";

const STORES: Readonly<Record<string, (directory: string) => string>> = {
  sqlite: (directory) => `kind: sqlite, sqlite: {path: ${directory}/state}`,
  ...WITH_FULL_TIER && { kv: (directory) => `kind: kv, kv: {path: ${directory}/state}` },
};

for (const [kind, storeIn] of Object.entries(STORES)) {
  Deno.test(`a second server on one ${kind} file exits with an error, and the first keeps running`, async () => {
    let store = "";
    await using first = await startServerProcess({
      store: (directory) => store = storeIn(directory),
    });
    const createCluster = (id: string): Promise<void> =>
      createResource(first.state, Cluster, id, {
        talosVersion: TALOS_VERSION,
        kubernetesVersion: "1.34.1",
      });
    await createCluster("one");
    const second = { store: () => store };
    await rejects(startServerProcess(second), ({ message }: Error) => {
      match(
        message,
        /ended with code 1: .*another process has it open; only one server may use it/,
      );
      return true;
    });
    await createCluster("two");
    // A killed server does not keep the file locked.
    await first.end("SIGKILL");
    await first.start();
    const found = await listResources(first.state, Cluster);
    strictEqual(found.map(({ metadata }) => metadata.id).sort().join(), "one,two");
  });
}
