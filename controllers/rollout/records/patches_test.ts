// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { RecordedCluster } from "./testing.ts";
import { PastChangeSchema } from "../../../proto/gen/batuta/history_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { AppliedPatches, ConfigRollback } from "../../../resources/config/config_rollback.ts";
import { ANNOTATION_MACHINE_LOCKED } from "../../../resources/labels.ts";
import { lastRollouts, queuedRollouts } from "../../../resources/rollout/machine_rollouts.ts";
import { MachineRolloutStatus, Rollout } from "../../../resources/rollout/rollout.ts";

Deno.test("a patch has one rollout with its author and machines, also across a restart", async () => {
  await using cluster = await RecordedCluster.start(["a", "b"]);
  deepStrictEqual(await cluster.outcomes(), []);
  cluster.history.push(
    create(PastChangeSchema, {
      type: ConfigPatch.type,
      id: "p",
      actor: "ann",
      timeMs: Date.now(),
      after: {},
    }),
  );
  await cluster.put(ConfigPatch, "p", { data: "password: hunter2" });
  const [started] = await cluster.harness.list(Rollout);
  match(started?.spec.id ?? "", /^[0-9a-f]{8}$/);
  await cluster.apply("a");
  deepStrictEqual([await cluster.phases("a"), await cluster.phases("b")], [["p VERIFYING"], [
    "p QUEUED",
  ]]);
  cluster.history.length = 0;
  await cluster.restart();
  await cluster.pass("a", "b");
  deepStrictEqual(await cluster.outcomes(), ["p SUCCEEDED"]);
  const [ended] = await cluster.harness.list(Rollout);
  deepStrictEqual([
    ended?.spec.id,
    ended?.spec.cause?.author,
    ended?.spec.machines.map(({ id }) => id),
  ], [started?.spec.id, "ann", ["a", "b"]]);
  ok(
    !Deno.inspect([ended, await cluster.harness.list(MachineRolloutStatus)], { depth: 10 })
      .includes("hunter2"),
  );
  await cluster.harness.teardown(Cluster, "c");
  await cluster.harness.settled();
  deepStrictEqual(await cluster.outcomes(), []);
});

Deno.test("an edit, a removal and a repetition are new rollouts", async () => {
  await using cluster = await RecordedCluster.start(["a", "b"]);
  await cluster.put(ConfigPatch, "p", { data: "one" });
  await cluster.pass("a");
  await cluster.put(ConfigPatch, "p", { data: "two" });
  await cluster.remove(ConfigPatch, "p");
  deepStrictEqual([await cluster.phases("a"), await cluster.phases("b")], [["-p QUEUED"], [
    "-p UNCHANGED",
  ]]);
  await cluster.pass("a");
  await cluster.put(ConfigPatch, "p", { data: "one" });
  deepStrictEqual(await cluster.outcomes(), [
    "p SUPERSEDED",
    "p SUPERSEDED",
    "-p SUCCEEDED",
    "p PROGRESSING",
  ]);
});

Deno.test("a failure belongs to the patch that caused it, not to an earlier, waiting or later one", async () => {
  await using cluster = await RecordedCluster.start(["a"]);
  await cluster.put(ConfigPatch, "old", { data: "old" });
  await cluster.pass("a");
  await cluster.put(ConfigPatch, "bad", { data: "bad" });
  await cluster.apply("a");
  await cluster.put(ConfigPatch, "note", { data: "# no effect" });
  await cluster.put(ConfigPatch, "next", { data: "next" });
  await cluster.fail("a");
  deepStrictEqual(await cluster.phases("a"), [
    "old PASSED",
    "bad FAILED",
    "note UNCHANGED",
    "next QUEUED",
  ]);
  await cluster.apply("a");
  await cluster.fail("a");
  deepStrictEqual(await cluster.outcomes(), [
    "old SUCCEEDED",
    "bad FAILED",
    "note SUCCEEDED",
    "next PROGRESSING",
  ]);
});

Deno.test("a rollback holds only its own patch, and a retry continues that rollout", async () => {
  await using cluster = await RecordedCluster.start(["a", "b"]);
  await cluster.put(ConfigPatch, "bad", { data: "bad" });
  await cluster.apply("a");
  const rollback = { failed: { ids: ["bad"], texts: ["bad"] }, restored: {} };
  const statusOfA = async () => (await cluster.harness.find(MachineRolloutStatus, "a"))?.spec;
  const failed = lastRollouts(await statusOfA());
  await cluster.put(ConfigRollback, "a", rollback);
  deepStrictEqual(queuedRollouts(await statusOfA()).map((key) => failed.includes(key)), [false]);
  await cluster.pass("a");
  await cluster.put(ConfigRollback, "a", { ...rollback, isComplete: true });
  await cluster.put(ConfigPatch, "urgent", { data: "urgent" });
  deepStrictEqual(await cluster.outcomes(), ["bad ROLLED_BACK", "urgent PROGRESSING"]);
  await cluster.remove(ConfigRollback, "a");
  deepStrictEqual(await cluster.phases("a"), ["bad QUEUED", "urgent QUEUED"]);
  await cluster.pass("a", "b");
  deepStrictEqual(await cluster.outcomes(), ["bad SUCCEEDED", "urgent SUCCEEDED"]);
});

Deno.test("an invalid patch fails alone", async () => {
  await using cluster = await RecordedCluster.start(["a"]);
  for (const data of ["first", "invalid", "last"]) await cluster.put(ConfigPatch, data, { data });
  deepStrictEqual(await cluster.phases("a"), ["first QUEUED", "invalid REJECTED", "last QUEUED"]);
  await cluster.remove(ConfigPatch, "invalid");
  await cluster.pass("a");
  deepStrictEqual(await cluster.phases("a"), ["first PASSED", "last PASSED", "-invalid UNCHANGED"]);
});

Deno.test("a rollout ends without a locked machine, and continues when that is unlocked", async () => {
  await using cluster = await RecordedCluster.start(["a", "b"]);
  await cluster.put(MachineSetNode, "b", {}, { [ANNOTATION_MACHINE_LOCKED]: "" });
  await cluster.put(ConfigPatch, "p", { data: "one" });
  await cluster.pass("a");
  deepStrictEqual(await cluster.outcomes(), ["p PARTIAL"]);
  await cluster.put(MachineSetNode, "b", {});
  deepStrictEqual(await cluster.outcomes(), ["p PROGRESSING"]);
});

for (const [name, hasAppliedPatches] of [["p", true], ["CONFIG", false]] as const) {
  Deno.test(`a patch that an earlier release began gets the rollout "${name}"`, async () => {
    await using cluster = await RecordedCluster.start(["a", "b"], async (cluster) => {
      await cluster.put(ConfigPatch, "p", { data: "one" });
      await cluster.apply("a");
      for (const id of hasAppliedPatches ? ["a", "b"] : []) {
        await cluster.put(AppliedPatches, id, { passed: {} });
      }
    });
    deepStrictEqual([await cluster.phases("a"), await cluster.phases("b")], [
      [`${name} VERIFYING`],
      [`${name} QUEUED`],
    ]);
    await cluster.pass("a", "b");
    deepStrictEqual(await cluster.outcomes(), [`${name} SUCCEEDED`]);
  });
}

Deno.test("the history keeps the last 20 ended rollouts, and a pruned one does not return", async () => {
  await using cluster = await RecordedCluster.start(["a"]);
  for (let at = 0; at < 25; at++) {
    await cluster.put(ConfigPatch, at === 0 ? "first" : "p", { data: `v${at}` });
    await cluster.pass("a");
  }
  await cluster.restart();
  deepStrictEqual(await cluster.outcomes(), Array(20).fill("p SUCCEEDED"));
  strictEqual((await cluster.harness.find(MachineRolloutStatus, "a"))?.spec.rollouts.length, 22);
});

Deno.test("the fix of a failed patch does not inherit its failure", async () => {
  await using cluster = await RecordedCluster.start(["a"]);
  await cluster.put(ConfigPatch, "p", { data: "bad" });
  await cluster.apply("a");
  await cluster.fail("a");
  await cluster.put(ConfigPatch, "p", { data: "fixed" });
  await cluster.apply("a");
  deepStrictEqual(await cluster.phases("a"), ["p VERIFYING"]);
});
