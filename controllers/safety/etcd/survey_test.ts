// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { createWorld } from "../../rollout/disruption/testing_world.ts";
import { findVoter, listConnected, surveyEtcd } from "./survey.ts";
import { fakeEtcd, fakeMember, fakeTarget } from "./testing.ts";

const survey = (talos: ReturnType<typeof fakeEtcd>) =>
  surveyEtcd(talos, [..."abcd"].map(fakeTarget), new AbortController().signal);

Deno.test("a member that fails during the timeout of another does not count as alive", async () => {
  const [before, after] = [fakeEtcd("a b c d!"), fakeEtcd("a b! c d!")];
  let calls = 0;
  const { alive } = await survey({
    ...before,
    etcdStatus: (target) => (calls++ < 4 ? before : after).etcdStatus(target),
  });
  deepStrictEqual([...alive.keys()], [1n, 3n]);
});

Deno.test("the member list comes from the first voter that has one", async () => {
  const { etcdMembers } = fakeEtcd("a! b c d");
  const { members } = await survey({
    ...fakeEtcd("a b c d"),
    etcdMembers: (target) => target.machineId === "b" ? Promise.resolve([]) : etcdMembers(target),
  });
  strictEqual(members.length, 4);
});

Deno.test("a member is removed through another voter that is alive", async () => {
  strictEqual(findVoter(await survey(fakeEtcd("a b+ c! d")), fakeMember("a"))?.machineId, "d");
});

Deno.test("only connected machines are asked", async () => {
  const { put, reader } = createWorld();
  put(Machine, "a", { connected: false });
  const targets = await listConnected([..."ab"].map((id) => put(ClusterMachine, id, {})), reader);
  deepStrictEqual(targets.map(({ machineId }) => machineId), ["b"]);
});
