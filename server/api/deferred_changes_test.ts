// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { refOf } from "../../lib/cosi/resource.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { type Change, Operation } from "../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ConfigSecret } from "../../resources/config/config_secret.ts";
import { DeferredChangeSet } from "../../resources/cluster/deferred_changes.ts";
import { put, remove } from "../changes/testing.ts";
import { FIRST, patch, start } from "../changes/testing_site.ts";
import { CLUSTER, MACHINE } from "./testing_rules.ts";

function deferring(change: Change): Change {
  const entries = [{ change, after: [refOf(MachineSetNode, MACHINE)] }];
  return put(DeferredChangeSet, "a", { spec: { entries } });
}

function creation(change: Change): Change {
  return { ...change, operation: Operation.CREATE };
}

Deno.test("only what the caller may do now can be deferred, and no removal of a machine", async () => {
  await using site = await start();
  await site.apply(FIRST);
  const foreign = { id: "theirs", labels: { [CLUSTER]: "b" }, spec: { data: "machine: {}" } };
  await putResource(site.state, ConfigPatch, foreign);
  const refused: readonly (readonly [Change, RegExp])[] = [
    [remove(MachineSetNode, MACHINE), /Cannot defer change 1/],
    [remove(Cluster, "a"), /Cannot defer change 1/],
    [remove(ConfigSecret, "b/sops.x"), /Cannot defer change 1/],
    [patch("p", "machine: {}"), /Cannot defer change 1/],
    [remove(ConfigPatch, "theirs"), /belongs to no cluster/],
    [remove(ConfigPatch, "absent"), /absent/],
    [creation(patch("new", "machine: {}", { [CLUSTER]: "b" })), /belongs to no cluster/],
  ];
  for (const [change, expected] of refused) {
    const { plan, written } = await site.apply([deferring(change)]);
    match(plan?.preview?.problems[0]?.text ?? "", expected);
    deepStrictEqual(written, []);
  }
  for (const change of [remove(ConfigPatch, "p"), creation(patch("new"))]) {
    deepStrictEqual((await site.apply([deferring(change)])).written, [0]);
  }
  strictEqual(peekResource(site.state, DeferredChangeSet, "a")?.spec.runAs?.name, "ci@example.org");
});
