// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { isHealthy, type TestControlPlane, withControlPlanes } from "../testing_control_plane.ts";
import { ETCD_RESTART } from "./controllers.ts";

const talosVersion = "v1.15.0";

async function membershipOf({ list }: TestControlPlane): Promise<string> {
  return (await list("etcd", "EtcdMembershipStatuses.etcd.talos.dev")).etcd ?? "";
}

Deno.test("Talos 1.15 finishes its boot without an etcd service, and reports its membership", () =>
  withControlPlanes(
    { talosVersion, count: 2, bootstraps: false },
    async ({ first, all, until }) => {
      await until(() => first.machine.view().stage === "running");
      const api = await first.api();
      const { messages } = await api.serviceList({});
      assert.ok(messages[0]?.services.every(({ id }) => id !== "etcd"));
      assert.match(await membershipOf(first), /joining/i);
      // The request is accepted although there is no snapshot.
      await api.bootstrap({ recoverEtcd: true });
      assert.match(await membershipOf(first), /failed to recover etcd/);
      await api.bootstrap({});
      await assert.rejects(api.bootstrap({}), { code: "alreadyExists" });
      await until(() => all.every(isHealthy));
      await api.etcdLeaveCluster({});
      assert.match(await membershipOf(first), /left/i);
      await assert.rejects(api.bootstrap({}), { code: "failedPrecondition" });
    },
  ));

Deno.test("Talos 1.15 restarts etcd for its flags and its name, and keeps it for a denied flag", () =>
  withControlPlanes({ talosVersion }, async ({ first, world, until }) => {
    const { machine } = first;
    const { bootId } = machine;
    const setFlag = (flag: string) =>
      first.apply({ cluster: { etcd: { extraArgs: { [flag]: "1" } } } });
    await until(() => isHealthy(first));
    await setFlag("data-dir");
    await setFlag("no-such-flag");
    await until(() => machine.view().services.etcd === "Waiting");
    await until(() => machine.view().servingPods.length === 0);
    await setFlag("snapshot-count");
    await until(() => isHealthy(first));
    assert.equal(machine.calls.get(ETCD_RESTART), 2);
    machine.rename("renamed");
    await until(() => machine.calls.get(ETCD_RESTART) === 3 && world.etcd.hasQuorum());
    assert.equal(machine.bootId, bootId);
  }));
