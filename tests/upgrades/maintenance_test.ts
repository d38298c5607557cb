// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Installations and upgrades of machines that are in no cluster.

import { deepStrictEqual, doesNotMatch, match, ok, rejects, strictEqual } from "node:assert/strict";
import { findResource, putResource } from "../../lib/cosi/typed.ts";
import { emptyDisk } from "../../lab/disk.ts";
import { MaintenanceTaskStatusSpec_Step as Step } from "../../proto/gen/batuta/installation_pb.ts";
import {
  MaintenanceLifecycleRequest_Operation as Operation,
  ManagementService,
} from "../../proto/gen/omni/management_pb.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ANNOTATION_APPLY_IN_MAINTENANCE, LABEL_MACHINE } from "../../resources/labels.ts";
import { MaintenanceTaskStatus } from "../../resources/machine/maintenance_task.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import {
  createCluster,
  DEADLINE_MS,
  startTestMachine,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import { ctl, JOIN_TOKEN, listResources, within } from "../support/server_process.ts";
import { PACE, type Site, startUpgradeSite } from "../support/talos_site.ts";

type Management = ReturnType<typeof createClient<typeof ManagementService>>;

async function startFree(
  { server, state, world }: Site,
  cleanup: AsyncDisposableStack,
  options: Parameters<typeof startTestMachine>[2],
) {
  const machine = cleanup.use(startTestMachine(server, world, { pace: PACE, ...options }));
  await untilInventoried(state, machine.uuid);
  return machine;
}

async function installsAndUpgrades(site: Site, client: Management) {
  await using cleanup = new AsyncDisposableStack();
  const machine = await startFree(site, cleanup, { talosVersion: "v1.13.9" });
  const call = (operation: Operation, version: string, disk = "") =>
    Array.fromAsync(
      client.maintenanceLifecycle({ machineId: machine.uuid, operation, version, disk }),
    );
  await rejects(call(Operation.UPGRADE, "1.14.0"), /no installed Talos to upgrade/);
  await rejects(call(Operation.UPGRADE, "1.14.0", "vda"), /UPGRADE without a disk/);
  await rejects(call(Operation.INSTALL, "1.13.99", "vda"), /"1.13.99" is not offered/);
  await rejects(call(Operation.INSTALL, "", "sdz"), { code: "invalidArgument" });
  await rejects(call(Operation.INSTALL, ""), /name the disk/);
  machine.quirks.badImages = { "1.14.0": "pull" };
  await rejects(call(Operation.INSTALL, "v1.14.0", "vda"), /failed to pull image/);
  machine.quirks.badImages = { "1.14.0": "boot" };

  await putResource(site.state, ConfigPatch, {
    id: "hosts",
    spec: {
      data: "{apiVersion: v1alpha1, kind: StaticHostConfig, name: 192.0.2.7, hostnames: [a]}",
    },
    labels: { [LABEL_MACHINE]: machine.uuid },
    annotations: { [ANNOTATION_APPLY_IN_MAINTENANCE]: "" },
  });
  await within(
    DEADLINE_MS,
    "the patch is applied",
    () => /192\.0\.2\.7/.test(machine.config ?? ""),
  );
  const install = ["machine", "install", machine.uuid, "--disk", "vda", "--yes"];
  const [code, output] = await ctl(site.server, ...install);
  strictEqual(code, 0, output);
  const { version, disk, kernelArgs = "" } = machine.disk.installation ?? {};
  deepStrictEqual([version, disk, machine.view().stage], ["v1.13.9", "/dev/vda", "maintenance"]);
  match(kernelArgs, /siderolink\.api=/);
  doesNotMatch(kernelArgs, new RegExp(JOIN_TOKEN));
  await rejects(call(Operation.INSTALL, "", "vda"), /already installed on "\/dev\/vda"/);
  await rejects(call(Operation.UPGRADE, "1.14.0"), /has booted Talos 1.13.9/);
  machine.quirks.badImages = {};
  await call(Operation.UPGRADE, "1.14.0");
  strictEqual(machine.view().version, "v1.14.0");
}

async function finishesBeforeAllocation(site: Site, client: Management) {
  await using cleanup = new AsyncDisposableStack();
  const { server, state } = site;
  const { kernelArgs } = server;
  const system = { version: "v1.12.11", schematic: "", schematicText: "", kernelArgs };
  const disk = { ...emptyDisk(), installation: { ...system, disk: "/dev/vda", image: "old" } };
  const machine = await startFree(site, cleanup, { disk });
  const machineId = machine.uuid;
  // The machine stays away after the upgrade's reboot until the test lets it return.
  const away = Promise.withResolvers<void>();
  const stop = machine.onChange(() => {
    if (machine.disk.installation?.version !== "v1.12.12") return;
    stop();
    away.resolve(machine.powerOff());
  });
  await client.maintenanceUpgrade({ machineId, version: "1.12.12" });
  await rejects(client.maintenanceUpgrade({ machineId, version: "1.13.9" }), /in progress/);
  await away.promise;
  await createCluster(state, [machineId]);
  await server.end("SIGKILL");
  await server.start();
  await within(DEADLINE_MS, "the cluster waits for the task", async () => {
    const waits = await listResources(state, ControllerWait).catch(() => []);
    return waits.some(({ spec }) => /upgrade finishes first/.test(JSON.stringify(spec.reason)));
  });
  strictEqual(await findResource(state, ClusterMachine, machineId), undefined);
  await machine.powerOn();
  await within(
    DEADLINE_MS,
    "the cluster has the machine",
    async () => await findResource(state, ClusterMachine, machineId) !== undefined,
  );
  const status = await findResource(state, MaintenanceTaskStatus, machineId);
  ok(status?.spec.step === Step.DONE, String(status?.spec.error));
  await rejects(client.maintenanceUpgrade({ machineId, version: "1.13.9" }), /is in a cluster/);
}

Deno.test("machines that are in no cluster are installed and upgraded on request", async (test) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startUpgradeSite(cleanup, 0);
  const channel = createChannel({
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port: site.server.apiPort, signal }),
    authority: "test",
  });
  cleanup.defer(() => channel.close());
  const client = createClient(ManagementService, channel);
  await test.step("Talos 1.13", () => installsAndUpgrades(site, client));
  await test.step("a cluster waits", () => finishesBeforeAllocation(site, client));
});
