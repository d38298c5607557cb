// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests the installation of Talos: the image, the target disk, and failures.

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import type { State } from "../../lib/cosi/state/state.ts";
import { REFUSED_JOIN } from "../../lab/etcd/member.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import { type EmulatedMachine, startMachine } from "../../lab/machine.ts";
import type { MachineOptions } from "../../lab/machine_options.ts";
import { paceAt } from "../../lab/machine_core.ts";
import { createWorld } from "../../lab/world.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import {
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import { MachineInstallation } from "../../resources/machine/installation.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import {
  createResource,
  ctl,
  listResources,
  RECENT_TALOS_VERSION,
  type ServerProcess,
  startServerProcess,
  TALOS_VERSION,
  within,
} from "../support/server_process.ts";
import { fullTest } from "../support/full_tier.ts";
import { unprotect } from "../support/unprotect.ts";

const CLUSTER = "one";
const SET = "one-control-planes";

/** Long, because other tests compete for the CPU. */
const DEADLINE_MS = 120_000;

async function joinedMachine(
  { kernelArgs, state }: ServerProcess,
  options: Partial<MachineOptions> = {},
): Promise<EmulatedMachine & AsyncDisposable> {
  const machine = startMachine({ kernelArgs, ...options });
  await within(DEADLINE_MS, "the machine is inventoried", async () => {
    const statuses = await listResources(state, MachineStatus);
    const status = statuses.find(({ metadata }) => metadata.id === machine.uuid);
    return (status?.spec.hardware?.blockdevices.length ?? 0) > 0;
  });
  return Object.assign(machine, { [Symbol.asyncDispose]: () => machine.close() });
}

async function createCluster(
  state: State,
  machines: string | readonly string[],
  talosVersion: string,
): Promise<void> {
  const labels = { [LABEL_CLUSTER]: CLUSTER, [LABEL_CONTROL_PLANE_ROLE]: "" };
  await createResource(state, Cluster, CLUSTER, { talosVersion, kubernetesVersion: "1.34.1" });
  await createResource(state, MachineSet, SET, {}, labels);
  for (const id of [machines].flat()) {
    await createResource(state, MachineSetNode, id, {}, { ...labels, [LABEL_MACHINE_SET]: SET });
  }
}

async function untilReady(state: State): Promise<void> {
  await within(DEADLINE_MS, "the cluster is ready", async () => {
    const statuses = await listResources(state, ClusterStatus);
    return statuses.some(({ spec }) => spec.ready);
  });
}

async function deleteCluster(state: State, machine: EmulatedMachine): Promise<void> {
  await unprotect(state, CLUSTER);
  await state.teardownAndDestroy({ namespace: "default", type: Cluster.type, id: CLUSTER });
  await within(
    DEADLINE_MS,
    "the machine is in maintenance",
    () => machine.view().stage === "maintenance" && machine.view().address !== "",
  );
}

Deno.test("a failed installation shows the machine's error and is retried", async () => {
  await using server = await startServerProcess();
  const { state, factory } = server;
  await using machine = await joinedMachine(server);
  factory.hasImages = false;
  await createCluster(state, machine.uuid, TALOS_VERSION);
  await within(DEADLINE_MS, "the failure is known", async () => {
    const [installation] = await listResources(state, MachineInstallation);
    return (installation?.spec.failures ?? 0) > 0;
  });
  const [installation] = await listResources(state, MachineInstallation);
  match(installation?.spec.error ?? "", /^install: .*failed to pull image/);
  factory.hasImages = true;
  await untilReady(state);
});

// Only Talos 1.13 reports the incomplete system disk before it fails.
for (const version of [TALOS_VERSION, "1.13.9"]) {
  fullTest(
    `a ${version} machine whose own installer fails after partitioning is installed after a reset`,
    async () => {
      await using server = await startServerProcess({ versions: { [version]: ["1.34.1"] } });
      await using machine = await joinedMachine(server, {
        talosVersion: `v${version}`,
        pace: { ...paceAt(50), installMs: 2_000 },
      });
      machine.quirks.badImages = { installer: "install" };
      await createCluster(server.state, machine.uuid, version);
      await within(DEADLINE_MS, "the failure is shown", async () => {
        const [, explained] = await ctl(server, "explain", "machine", machine.uuid);
        return /a disk that cannot boot: install: .*Input\/output error/.test(explained);
      });
      strictEqual(machine.calls.get("Bootstrap"), undefined);
      machine.quirks.badImages = {};
      await machine.powerOff();
      delete machine.disk.partitioned;
      machine.powerOn();
      await untilReady(server.state);
    },
  );
}

fullTest("`machine install` follows the installation across a server restart", async () => {
  await using server = await startServerProcess();
  const pace = { ...paceAt(50), installMs: 2_000 };
  await using machine = await joinedMachine(server, { ...RECENT, pace });
  const command = ctl(server, "machine", "install", machine.uuid, "--disk=vda", "--yes");
  await machine.until(
    () => machine.disk.partitioned !== undefined,
    AbortSignal.timeout(DEADLINE_MS),
  );
  await server.end("SIGKILL");
  await server.start();
  const [code, output] = await command;
  strictEqual(code, 0, output);
  match(output, /runs the new system from its disk/);
});

fullTest("the server installs Talos 1.14, and wipes its etcd volume on removal", async () => {
  await using server = await startServerProcess();
  const { state } = server;
  await using machine = await joinedMachine(server, { talosVersion: `v${RECENT_TALOS_VERSION}` });
  for (let round = 1; round <= 2; round++) {
    // etcd gets a separate partition, which must be empty for the next cluster.
    await createResource(state, ConfigPatch, "500-etcd", {
      data: "apiVersion: v1alpha1\nkind: VolumeConfig\nname: ETCD\n" +
        'provisioning: {diskSelector: {match: "system_disk"}, minSize: 1GB}\n',
    }, { [LABEL_CLUSTER]: CLUSTER });
    await createCluster(state, machine.uuid, RECENT_TALOS_VERSION);
    await untilReady(state);
    strictEqual(machine.disk.separateVolumes?.join(), "ETCD");
    await deleteCluster(state, machine);
    strictEqual(machine.disk.etcdMemberId, undefined);
  }
  strictEqual(machine.calls.get("LifecycleService/Install"), 1);
});

fullTest("a machine is installed on the disk that a patch of a template names", async () => {
  await using server = await startServerProcess();
  const { state } = server;
  const disks = ["vda", "vdb"].map((name) => ({ name, sizeBytes: 5e10, transport: "virtio" }));
  const hardware = hardwareOf("disks", 1, { disks });
  await using machine = await joinedMachine(server, { hardware });
  await createResource(state, ConfigPatch, "400-cm-install-disk", {
    data: "machine:\n  install:\n    disk: /dev/vdb\n",
  }, { [LABEL_CLUSTER]: CLUSTER, [LABEL_CLUSTER_MACHINE]: machine.uuid });
  await createCluster(state, machine.uuid, TALOS_VERSION);
  await untilReady(state);
  strictEqual(machine.installation?.disk, "/dev/vdb");
});

const RECENT = { talosVersion: `v${RECENT_TALOS_VERSION}` };

function callsOf({ calls }: EmulatedMachine): number[] {
  return ["Reboot", "Bootstrap"].map((name) => calls.get(name) ?? 0);
}

fullTest(
  "an installer that fails after partitioning is shown, and repeated after a reboot",
  async () => {
    await using server = await startServerProcess();
    const { state } = server;
    await using machine = await joinedMachine(server, RECENT);
    await using free = await joinedMachine(server, RECENT);
    machine.quirks.badImages = free.quirks.badImages = { installer: "install" };
    await createCluster(state, machine.uuid, RECENT_TALOS_VERSION);
    const [code, output] = await ctl(
      server,
      "machine",
      "install",
      free.uuid,
      "--disk=vda",
      "--yes",
    );
    strictEqual(code, 1, output);
    match(output, /code 7: .*Input\/output error; the incomplete system was wiped/);
    await within(DEADLINE_MS, "the incomplete system is wiped", async () => {
      const [, explained] = await ctl(server, "explain", "machine", machine.uuid);
      return /from its boot media: The installer ended with code 7/.test(explained);
    });
    for (const each of [machine, free]) {
      deepStrictEqual([callsOf(each), each.disk.partitioned], [[0, 0], undefined]);
    }
    machine.quirks.badImages = {};
    const [rebootCode, answer] = await ctl(server, "machine", "reboot", machine.uuid, "--yes");
    strictEqual(rebootCode, 0, answer);
    await untilReady(state);
    deepStrictEqual(callsOf(machine), [2, 1]);
  },
);

fullTest(
  "a server that is killed during an installation verifies it, and reboots the machine",
  async () => {
    await using server = await startServerProcess();
    // Boot media that are older than the cluster cannot install from its configuration.
    await using machine = await joinedMachine(server, {
      talosVersion: "v1.13.9",
      pace: { ...paceAt(50), installMs: 2_000 },
    });
    await createCluster(server.state, machine.uuid, RECENT_TALOS_VERSION);
    await machine.until(
      () => machine.disk.partitioned !== undefined,
      AbortSignal.timeout(DEADLINE_MS),
    );
    await server.end("SIGKILL");
    await server.start();
    await machine.until(() => machine.calls.has("Bootstrap"), AbortSignal.timeout(DEADLINE_MS));
    deepStrictEqual(
      [machine.view().version, machine.calls.get("LifecycleService/Upgrade"), callsOf(machine)],
      [RECENT.talosVersion, 1, [1, 1]],
    );
  },
);

fullTest("control planes join etcd one at a time", async () => {
  await using server = await startServerProcess();
  await using cleanup = new AsyncDisposableStack();
  const { state } = server;
  const world = createWorld();
  const machines = await Promise.all(
    [1, 2, 3].map(async () => cleanup.use(await joinedMachine(server, { ...RECENT, world }))),
  );
  await createCluster(state, machines.map(({ uuid }) => uuid), RECENT_TALOS_VERSION);
  await Promise.all(
    machines.map((each) =>
      each.until(() => each.disk.etcdMemberId !== undefined, AbortSignal.timeout(DEADLINE_MS))
    ),
  );
  deepStrictEqual(machines.map(({ calls }) => calls.get(REFUSED_JOIN) ?? 0), [0, 0, 0]);
});
