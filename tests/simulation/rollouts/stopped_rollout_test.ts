// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier ci

import { ok } from "node:assert/strict";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { startFixture } from "../world/fixture.ts";

Deno.test("a stopped rollout comes to rest while etcd refuses its next slot", async () => {
  await using fixture = await startFixture({ workers: 1, spares: 0 });
  await fixture.patch("first", 'machine: {sysctls: {a: "1"}}', "--no-wait");
  const changed = await fixture.nextCall("configure", "cp");
  await fixture.ctl("rollout pause one");
  await fixture.wait(2);
  const other = fixture.site.controlPlanes.findLast(({ hostname }) => hostname !== changed);
  ok(other?.components);
  other.components.hasCorruptEtcdData = true;
  other.cutPower(5_000);
  fixture.fillEtcd();
  await fixture.wait(3);
  await fixture.patch("second", 'machine: {kubelet: {extraArgs: {v: "3"}}}', "--no-wait");
  await fixture.ctl("rollout resume one");
  await fixture.wait(3);
  const writes = (): number =>
    fixture.site.list(MachineSetSlots).reduce((sum, { metadata }) => sum + metadata.version, 0);
  const before = writes();
  await fixture.wait(1);
  fixture.site.expect(`the slots rest: ${writes() - before} writes`, writes() - before <= 2);
});
