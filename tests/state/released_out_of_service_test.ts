// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier release

// Release 0.5.0 takes a worker out of service. Its client then goes on against this server.

import { deepStrictEqual, match, ok, rejects } from "node:assert/strict";
import { findResource, findResources, putResource } from "../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { DisruptionRequest } from "../../resources/maintenance/disruption.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { within } from "../support/server_process.ts";
import { countReady, createLabeledCluster } from "../support/staged_fleet.ts";
import { RELEASES, releaseTest } from "./release.ts";
import { startRelease } from "./released_server.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import { DisruptionPurpose } from "../../proto/gen/batuta/disruption_pb.ts";

/** Returns when this server runs in place of the release. etcd's backup predates the drain. */
async function upgradeServer(cleanup: AsyncDisposableStack, source: string) {
  const { site, ctl, install } = await startRelease(cleanup, source, 2);
  const { server, state, machines, world } = site;
  const disks = ["vda", "vdb"].map((name, at) => ({
    name,
    sizeBytes: (at + 1) * 50e9,
    transport: "virtio",
  }));
  const worker = site.startMachine({ hardware: hardwareOf("maintenance", 9, { disks }) });
  await createLabeledCluster(state, "shop", "shop", [...machines, worker].map(({ uuid }) => uuid));
  await within(DEADLINE_MS, "the cluster is ready", async () => await countReady(state) === 1);
  await ctl("cluster backup shop");
  await ctl(`machine out-of-service ${worker.uuid} --reason fan`);
  await server.end("SIGKILL");
  install();
  await server.start();
  await within(
    DEADLINE_MS,
    "all machines have a session",
    async () =>
      (await findResources(state, TalosSessionStatus)).filter(({ spec }) => spec.connected)
        .length === 3,
  );
  const isCordoned = (): boolean =>
    world.clusters().values().some(({ nodes }) =>
      nodes.list().some(({ unschedulable }) => unschedulable)
    );
  const untilOutOfService = () =>
    within(
      DEADLINE_MS,
      "it is cordoned and listed as out of service",
      async () => isCordoned() && /drained.*out of service: fan/.test(await ctl("machine list")),
    );
  return { state, ctl, worker, id: worker.uuid, isCordoned, untilOutOfService };
}

await releaseTest(RELEASES["0.5.0"], async (source, t) => {
  await using cleanup = new AsyncDisposableStack();
  const { state, ctl, worker, id, isCordoned, untilOutOfService } = await upgradeServer(
    cleanup,
    source,
  );
  await t.step("no other request and no template sync ends the state", async () => {
    await rejects(ctl(`machine drain ${id}`), /return-to-service/);
    const spec = { purpose: DisruptionPurpose.REBOOT, ticket: "other" };
    await rejects(putResource(state, DisruptionRequest, { id, spec }), /return-to-service/);
    await Deno.writeTextFile(`${source}/shop.yaml`, await ctl("template export --cluster shop"));
    await ctl("template sync -f shop.yaml");
    await untilOutOfService();
  });
  await t.step("nor does an etcd restore", async () => {
    await ctl("cluster restore shop latest --confirm shop");
    await untilOutOfService();
  });
  await t.step("nor does a canceled wipe with a data disk", async () => {
    await ctl("cluster pause shop");
    await ctl(`machine wipe ${id} --data-disk vdb --yes --no-wait`);
    await rejects(ctl(`machine uncordon ${id}`));
    match(await ctl(`machine wipe ${id} --cancel`), /stays out of service/);
    deepStrictEqual((await findResource(state, DisruptionRequest, id))?.spec.dataDisks, []);
    await ctl("cluster resume shop");
    await untilOutOfService();
  });
  await t.step("the old client powers it off and returns it", async () => {
    await ctl(`machine out-of-service ${id} --reason fan --power-off --yes`);
    await within(
      DEADLINE_MS,
      "it is off, which is no fault",
      async () => worker.view().stage === "off" && (await ctl("cluster list")).includes("true*"),
    );
    worker.powerOn();
    match(await ctl(`machine return-to-service ${id}`), /is in service/);
    ok(!isCordoned());
  });
  await t.step("a finished wipe erases the data disk, and ends the state", async () => {
    await ctl(`machine out-of-service ${id} --reason fan`);
    await ctl(`machine wipe ${id} --data-disk vdb --yes --no-wait`);
    await within(
      DEADLINE_MS,
      "it has left",
      async () =>
        !await findResource(state, ClusterMachine, id) &&
        !await findResource(state, DisruptionRequest, id),
    );
    deepStrictEqual([worker.calls.get("Reset"), worker.calls.get("WipeUserDisk /dev/vdb")], [1, 1]);
  });
}, "a machine out of service");
