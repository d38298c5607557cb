// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, rejects } from "node:assert/strict";
import { peekResource, putResource, replaceResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { lockGuards } from "../migrations/lock_guards.ts";
import { type AuthTestServer, startAuthTestServer } from "./testing_auth_server.ts";
import { LOCKED, VERSIONS } from "./testing_rules.ts";

type Annotations = Readonly<Record<string, string>>;

const TEMPLATE = { "omni.sidero.dev/managed-by-cluster-templates": "" };

// The writes of omnictl: lock and unlock edit the stored annotations, and a sync replaces them.
const lock = (stored: Annotations) => ({ ...stored, ...LOCKED });
const unlock = ({ "omni.sidero.dev/cluster-locked": _, ...others }: Annotations) => others;
const sync = () => TEMPLATE;

async function write(server: AuthTestServer, change: (stored: Annotations) => Annotations) {
  const stored = peekResource(server.state, Cluster, "a");
  ok(stored);
  const annotations = change(stored.metadata.annotations);
  await replaceResource(server.connect().state, Cluster, stored, { spec: VERSIONS, annotations });
  return { ...peekResource(server.state, Cluster, "a")?.metadata.annotations };
}

Deno.test("a template sync cannot remove a cluster's lock, and an unlock can", async () => {
  await using server = startAuthTestServer({ mode: "loopback" });
  await putResource(server.state, Cluster, { id: "a", spec: VERSIONS, annotations: TEMPLATE });
  await write(server, lock);
  await rejects(write(server, sync), /template sync.*batuta ctl cluster unlock a/);
  await write(server, () => lock(TEMPLATE));
  await rejects(write(server, sync), /template sync/);
  deepStrictEqual(await write(server, unlock), TEMPLATE);
});

Deno.test("the first sync of a locked cluster cannot remove the lock either", async () => {
  await using server = startAuthTestServer({ mode: "loopback" });
  await putResource(server.state, Cluster, { id: "a", spec: VERSIONS });
  deepStrictEqual(await write(server, lock), LOCKED);
  await rejects(write(server, sync), /together with other changes/);
  deepStrictEqual(await write(server, unlock), {});
});

Deno.test("a migration protects the locks that an earlier release stored", async () => {
  await using server = startAuthTestServer({ mode: "loopback" });
  const annotations = lock(TEMPLATE);
  await putResource(server.state, Cluster, { id: "a", spec: VERSIONS, annotations });
  await lockGuards.run(server.state);
  await rejects(write(server, sync), /template sync/);
  deepStrictEqual(await write(server, unlock), TEMPLATE);
});
