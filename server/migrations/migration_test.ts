// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import type { Metadata } from "../../lib/cosi/resource.ts";
import { draftOf, listResources, newMetadata } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { type Migration, rewrite } from "./migration.ts";
import { migrateWithKills } from "./testing.ts";

Deno.test("rewrite() changes only the content, also of a resource that is being deleted", async () => {
  const step: Migration = {
    name: "versions",
    run: (state) => rewrite(state, Cluster, () => ({ spec: { talosVersion: "1.12.0" } })),
  };
  const before: Metadata[] = [];
  const migrated = await migrateWithKills(step, async (state) => {
    for (const phase of ["running", "tearingDown"] as const) {
      const metadata = { ...newMetadata(Cluster, phase), phase, finalizers: ["Other"] };
      const draft = draftOf(Cluster, metadata, { spec: {}, labels: { team: "a" } });
      before.push((await state.create(draft, { owner: "Owner" })).metadata);
    }
  });
  deepStrictEqual(
    listResources(migrated, Cluster).map(({ metadata, spec }) => [metadata, spec.talosVersion]),
    before.map((metadata) => [metadata, "1.12.0"]),
  );
});
