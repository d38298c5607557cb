// SPDX-License-Identifier: AGPL-3.0-or-later
// Drills in which a running machine is damaged without the server's knowledge.

import assert from "node:assert/strict";
import { drill, fullDrill } from "./drill.ts";

drill("a power cut has corrupted the data of one etcd member", (fixture) => {
  const machine = fixture.machine("cp-2");
  assert(machine.components);
  fixture.world.fault("corrupt etcd data", machine.hostname);
  machine.components.hasCorruptEtcdData = true;
  machine.cutPower(10_000);
  fixture.repairs.set("fixEtcd", () => true);
}, { maxSteps: 1 });

fullDrill("a control plane was reset with talosctl", (fixture) => {
  fixture.resetByHand("cp-2");
  fixture.repairs.set("bootFromDisk", () => true);
}, { maxSteps: 1 });

fullDrill("the Node of a worker was deleted with kubectl", (fixture) => {
  const { id, components } = fixture.machine("worker-2");
  assert(components);
  fixture.world.fault("deleted Node", id);
  components.isNodeDeleted = true;
  fixture.world.nodes.delete(id);
});

fullDrill("a healthy etcd member was removed with talosctl", (fixture) => {
  const { id, member } = fixture.machine("cp-2");
  assert(member);
  fixture.world.fault("removed etcd member", id);
  fixture.world.etcd.remove(member.id);
});

fullDrill("a kubelet was broken with talosctl patch", async (fixture) => {
  await fixture.patch("logging", 'machine: {kubelet: {extraArgs: {v: "2"}}}');
  await fixture.wait(10);
  fixture.editByHand("worker-2", (text) => text.replace(/\bv: /, "log-flush-frequency: "));
  await fixture.wait(6);
  const output = await fixture.ctl("explain one");
  assert.match(output, /^Action required: the configuration was changed outside this server/);
  assert.doesNotMatch(output, /logging/);
  fixture.requireInTheEnd("keeps the patch", ({ config }) => /\bv: /.test(config?.text ?? ""));
}, { controlPlanes: 1, workers: 2, maxSteps: 1 });
