// SPDX-License-Identifier: AGPL-3.0-or-later

// Follows emulated machines with encrypted disks through every event that could lock them.

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { cp } from "node:fs/promises";
import { silentLogger } from "../../lib/base/log.ts";
import { createRemoteState } from "../../lib/cosi/remote/client.ts";
import { listResources, peekResource, putResource, removeResource } from "../../lib/cosi/typed.ts";
import { startImageFactory } from "../../lab/images/image_factory.ts";
import { type EmulatedMachine, startMachine } from "../../lab/machine.ts";
import { paceAt } from "../../lab/machine_core.ts";
import { DiskEncryptionService } from "../../proto/gen/batuta/disk_encryption_pb.ts";
import { ManagementService } from "../../proto/gen/omni/management_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { DeletedDiskKey } from "../../resources/encryption/kms.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import {
  JoinRefusal,
  MachineReadmission,
  MachineRevocation,
  StrangerRefusal,
} from "../../resources/link/admission.ts";
import { NodeUniqueToken } from "../../resources/link/link.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import { startServer } from "../../server/serve.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { freeTcpPort, freeUdpPort } from "../support/ports.ts";
import {
  JOIN_TOKEN,
  kernelArgs,
  RECENT_TALOS_VERSION,
  TALOS_VERSION,
  within,
} from "../support/server_process.ts";
import { unprotect } from "../support/unprotect.ts";

const META_NODE_TOKEN = 0x10;
const kubernetesVersion = "1.34.1";

/** Starts servers with the same addresses, each on the state in a named folder. */
async function createSite(cleanup: AsyncDisposableStack) {
  const home = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(home, { recursive: true }));
  const factory = await startImageFactory();
  cleanup.defer(() => factory.close());
  await Deno.writeTextFile(`${home}/state.key`, new Uint8Array(32).fill(1).toBase64());
  const [joinPort, port] = [freeTcpPort(), freeUdpPort()];
  const serve = async (folder: string, kms: object = { enabled: true }) => {
    await Deno.mkdir(`${home}/${folder}`, { recursive: true });
    const config = parseConfig(JSON.stringify({
      machineApiAdvertisedUrl: `grpc://127.0.0.1:${joinPort}`,
      kubernetesReleases: { discover: false },
      api: { bindAddress: "127.0.0.1:0" },
      siderolink: {
        bindAddress: `127.0.0.1:${joinPort}`,
        allowLocalAdvertised: true,
        initialJoinToken: JOIN_TOKEN,
      },
      wireguard: { mode: "user", port, advertisedEndpoint: `127.0.0.1:${port}` },
      state: {
        sqlite: { path: `${home}/${folder}/state.sqlite` },
        key: { file: `${home}/state.key` },
      },
      machineStore: { path: `${home}/${folder}/machines.sqlite` },
      imageFactory: { baseUrl: factory.url, pxeBaseUrl: factory.url },
      talosVersions: ["1.9.6", TALOS_VERSION, RECENT_TALOS_VERSION]
        .map((version) => ({
          version,
          kubernetes: [version === "1.9.6" ? "1.32.0" : kubernetesVersion],
        })),
      serviceAccountKeyType: "ecdsa-p256",
      kms,
    }));
    const server = await startServer(config, { log: silentLogger });
    const dial = (signal: AbortSignal) =>
      dialTcp({ hostname: "127.0.0.1", port: server.apiPort, signal });
    const channel = createChannel({ dial, authority: `127.0.0.1:${server.apiPort}` });
    return {
      state: server.state,
      api: createRemoteState(channel),
      channel,
      [Symbol.asyncDispose]: () => {
        channel.close();
        return server.close();
      },
    };
  };
  const machine = (version: string) => {
    const options = { kernelArgs: kernelArgs(joinPort), talosVersion: `v${version}` };
    return cleanup.adopt(startMachine({ ...options, pace: paceAt(200) }), (made) => made.close());
  };
  return { home, serve, machine };
}

type Server = Awaited<ReturnType<Awaited<ReturnType<typeof createSite>>["serve"]>>;

function writeCluster({ api }: Server, talosVersion: string, diskEncryption = true) {
  const spec = { talosVersion, kubernetesVersion, features: { diskEncryption } };
  return putResource(api, Cluster, { id: "one", spec });
}

async function createCluster(server: Server, { uuid }: EmulatedMachine, version: string) {
  const { api, state } = server;
  await within(
    DEADLINE_MS,
    "the machine has joined",
    () => !!peekResource(state, NodeUniqueToken, uuid),
  );
  const [set, labels] = ["one-control-planes", {
    [LABEL_CLUSTER]: "one",
    [LABEL_CONTROL_PLANE_ROLE]: "",
  }];
  await writeCluster(server, version);
  await putResource(api, MachineSet, { id: set, spec: {}, labels });
  await putResource(api, MachineSetNode, {
    id: uuid,
    spec: {},
    labels: { ...labels, [LABEL_MACHINE_SET]: set },
  });
}

function untilReady({ state }: Server): Promise<void> {
  const isReady = () => peekResource(state, ClusterStatus, "one")?.spec.ready === true;
  return within(DEADLINE_MS, "the cluster is ready", isReady);
}

/** Waits for a reason code, and returns its message. */
async function untilReason({ state }: Server, code: string): Promise<string> {
  const find = () => listResources(state, ControllerWait).find(({ spec }) => spec.code === code);
  await within(DEADLINE_MS, code, () => find() !== undefined);
  return find()?.spec.reason ?? "";
}

async function restart(machine: EmulatedMachine): Promise<void> {
  await machine.powerOff();
  machine.powerOn();
}

function isUnlocked(machine: EmulatedMachine): boolean {
  return machine.view().services.cri === "Running";
}

function untilUnlocked(machine: EmulatedMachine): Promise<void> {
  return within(DEADLINE_MS, "the machine has unlocked its disks", () => isUnlocked(machine));
}

async function readmit({ api }: Server, machine: EmulatedMachine): Promise<void> {
  await machine.powerOff();
  await putResource(api, MachineReadmission, { id: machine.uuid, spec: {} });
  machine.powerOn();
}

function sealedVolumes({ disk }: EmulatedMachine): string[] {
  return Object.entries(disk.volumes ?? {})
    .filter(([, slots]) => slots !== "xfs" && slots[0]?.sealedData).map(([label]) => label);
}

async function auditedUnseals({ channel }: Server): Promise<number> {
  const search = "KMSService/Unseal";
  const events = await Array.fromAsync(
    createClient(ManagementService, channel).readAuditLog({ search }),
  );
  return events.length;
}

async function testRevocation(server: Server, machine: EmulatedMachine): Promise<void> {
  const { api, state } = server;
  await putResource(api, MachineRevocation, { id: machine.uuid, spec: {} });
  await restart(machine);
  await within(
    DEADLINE_MS,
    "it is refused",
    () => !!peekResource(state, JoinRefusal, machine.uuid),
  );
  ok(!isUnlocked(machine));
  await machine.powerOff();
  await removeResource(api, MachineRevocation, machine.uuid);
  await readmit(server, machine);
  await untilUnlocked(machine);
}

Deno.test("an encrypted machine boots after a revocation, an old backup and a lost server", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const { home, serve, machine: start } = await createSite(cleanup);
  await (await serve("live"))[Symbol.asyncDispose]();
  await cp(`${home}/live`, `${home}/backup`, { recursive: true });
  const machine = start(TALOS_VERSION);
  {
    await using server = await serve("live");
    await t.step("the installation seals, and each boot unseals", async () => {
      await rejects(writeCluster(server, "1.9.6"), /needs Talos 1.10 or later/);
      await createCluster(server, machine, TALOS_VERSION);
      await untilReady(server);
      deepStrictEqual(sealedVolumes(machine), ["STATE", "EPHEMERAL"]);
      await rejects(writeCluster(server, TALOS_VERSION, false), /cannot be switched off/);
      // STATE is opened in the installation and in the first boot, and EPHEMERAL in that boot.
      await within(
        DEADLINE_MS,
        "the calls are audited",
        async () => await auditedUnseals(server) >= 3,
      );
      const { recoveryKey } = await createClient(DiskEncryptionService, server.channel)
        .getRecoveryKey({ cluster: "one" });
      await Deno.writeTextFile(`${home}/one.key`, recoveryKey);
    });
    await t.step("a revoked machine stays locked", () => testRevocation(server, machine));
    await t.step("a member with an unknown node token boots after a readmission", async () => {
      await machine.powerOff();
      machine.disk.meta.set(META_NODE_TOKEN, "newer than the state");
      await readmit(server, machine);
      await untilUnlocked(machine);
      const isUsed = () => !peekResource(server.state, MachineReadmission, machine.uuid);
      await within(DEADLINE_MS, "it is admitted", isUsed);
      await machine.powerOff();
    });
  }
  await rejects(serve("live", {}), /cluster "one" could not unlock .* kms.enabled is not true/);
  await t.step("a backup from before the machine and its cluster unlocks it", async () => {
    await using server = await serve("backup");
    machine.powerOn();
    await within(
      DEADLINE_MS,
      "it is refused",
      () => listResources(server.state, StrangerRefusal).length > 0,
    );
    await readmit(server, machine);
    await untilUnlocked(machine);
    await machine.powerOff();
  });
  await t.step("a new server shows why the machine is stuck", async () => {
    await using server = await serve("new");
    await readmit(server, machine);
    match(await untilReason(server, "DiskKeyRefused"), /another server.*kms.recoveryKeyFiles/);
    ok(!isUnlocked(machine));
    await machine.powerOff();
  });
  await t.step("a new server with the recovery key unlocks it", async () => {
    await using server = await serve("newer", {
      enabled: true,
      recoveryKeyFiles: [`${home}/one.key`],
    });
    await readmit(server, machine);
    await untilUnlocked(machine);
    await machine.powerOff();
  });
});

Deno.test("Talos 1.14 encrypts a separate etcd volume, and a filled partition is refused", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await createSite(cleanup);
  const server = cleanup.use(await site.serve("live"));
  const machine = site.machine(RECENT_TALOS_VERSION);
  const data = "apiVersion: v1alpha1\nkind: VolumeConfig\nname: ETCD\n" +
    'provisioning: {diskSelector: {match: "system_disk"}, minSize: 1GB}\n';
  const labels = { [LABEL_CLUSTER]: "one" };
  await putResource(server.api, ConfigPatch, { id: "500-etcd", spec: { data }, labels });
  await createCluster(server, machine, RECENT_TALOS_VERSION);
  await untilReady(server);
  deepStrictEqual(sealedVolumes(machine), ["STATE", "EPHEMERAL", "ETCD"]);

  // The machine must unlock its disks once more before it can be reset.
  await machine.powerOff();
  await unprotect(server.api, "one");
  await removeResource(server.api, Cluster, "one");
  await untilReason(server, "DeletingDependents");
  strictEqual(listResources(server.state, DeletedDiskKey).length, 0);
  machine.powerOn();
  await within(
    DEADLINE_MS,
    "the cluster is gone",
    () => !peekResource(server.state, Cluster, "one"),
  );
  deepStrictEqual([sealedVolumes(machine), listResources(server.state, DeletedDiskKey).length], [
    [],
    1,
  ]);

  await machine.powerOff();
  machine.disk.volumes = { EPHEMERAL: "xfs" };
  machine.powerOn();
  await createCluster(server, machine, RECENT_TALOS_VERSION);
  match(await untilReason(server, "DiskEncryptionUnsafe"), /EPHEMERAL partition contains data/);
  strictEqual(machine.view().stage, "maintenance");
});
