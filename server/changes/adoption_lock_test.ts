// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { putResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { IMPORTING, LOCKED } from "../api/testing_rules.ts";
import { put } from "./testing.ts";
import { outcomesOf, start, VERSIONS } from "./testing_site.ts";

Deno.test("only a dry run passes a lock, and only that of an adoption", async () => {
  await using site = await start();
  const spec = { ...VERSIONS, features: { enableNodeAuditSkip: true } };
  const plan = async (
    content: { spec: typeof VERSIONS; annotations: Record<string, string> },
    isDryRun = true,
  ) => (await site.plan([put(Cluster, "a", content)], { isDryRun })).resources[0]?.outcome;

  await putResource(site.state, Cluster, { id: "a", spec: VERSIONS, annotations: LOCKED });
  assert.equal(await plan({ spec, annotations: LOCKED }), "refused");

  await putResource(site.state, Cluster, { id: "a", spec: VERSIONS, annotations: IMPORTING });
  const changed = { spec, annotations: IMPORTING };
  assert.equal(await plan(changed), "updated");
  assert.equal(await plan(changed, false), "refused");
  assert.equal(outcomesOf(await site.apply([put(Cluster, "a", changed)])), "refused");
  assert.equal(await plan({ ...changed, spec: { ...spec, talosVersion: "1.2.3" } }), "refused");
  assert.equal(await plan({ spec: VERSIONS, annotations: {} }), "refused", "an early unlock");
});
