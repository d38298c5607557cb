// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Tests how machines rejoin a real server, and the commands that users run for that.

import { match, notStrictEqual, strictEqual } from "node:assert/strict";
import { parseMachineId } from "../../lib/base/ids.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import { META_UNIQUE_TOKEN, META_UUID_OVERRIDE } from "../../lab/boot/status.ts";
import { createWorld } from "../../lab/world.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { JoinRefusal, StrangerRefusal } from "../../resources/link/admission.ts";
import { Link, NodeUniqueTokenStatus } from "../../resources/link/link.ts";
import { Machine, MachineStatus } from "../../resources/machine/machine.ts";
import {
  createCluster,
  DEADLINE_MS,
  isReady,
  startTestMachine,
} from "../support/emulated_cluster.ts";
import {
  ctl,
  JOIN_TOKEN,
  kernelArgs,
  listResources,
  startServerProcess,
  within,
} from "../support/server_process.ts";
import { unprotect } from "../support/unprotect.ts";

/**
 * Waits until the machine is connected with a key other than `before` and has a node token. Returns
 * that key.
 */
async function settledKey(state: State, id: string, before = ""): Promise<string> {
  let key = "";
  await within(DEADLINE_MS, "the machine has its place", async () => {
    const link = (await listResources(state, Link)).find(({ metadata }) => metadata.id === id);
    const tokens = await listResources(state, NodeUniqueTokenStatus);
    const statuses = await listResources(state, MachineStatus);
    key = link?.spec.nodePublicKey ?? "";
    return link?.spec.connected === true && key !== before &&
      tokens.some(({ metadata }) => metadata.id === id) &&
      statuses.some(({ spec }) => (spec.hardware?.blockdevices.length ?? 0) > 0);
  });
  return key;
}

async function refusalOf(state: State, id: string): Promise<string> {
  let reason: string | undefined;
  await within(DEADLINE_MS, "the machine is refused", async () => {
    const refusals = await listResources(state, JoinRefusal);
    reason = refusals.find(({ metadata }) => metadata.id === id)?.spec.reason;
    return reason !== undefined;
  });
  return reason ?? "";
}

async function makeCluster(state: State, controlPlane: string, ...workers: string[]) {
  await createCluster(state, [controlPlane], workers);
  await within(DEADLINE_MS, "the cluster is ready", () => isReady(state));
}

Deno.test("machines that reboot before they are installed rejoin immediately", async () => {
  await using server = await startServerProcess();
  await using machine = startTestMachine(server);
  await using overGrpc = startTestMachine(server, undefined, {
    kernelArgs: kernelArgs(server.provisionPort, "&grpc_tunnel=true"),
  });
  const { state } = server;
  const [first, other] = [
    await settledKey(state, machine.uuid),
    await settledKey(state, overGrpc.uuid),
  ];
  machine.reboot();
  overGrpc.reboot();
  const second = await settledKey(state, machine.uuid, first);
  notStrictEqual(second, first);
  notStrictEqual(await settledKey(state, overGrpc.uuid, other), other);
  await overGrpc.powerOff();

  // A site-wide power failure, including the server.
  await Promise.all([server.end("SIGKILL"), machine.powerOff()]);
  await server.start();
  machine.powerOn();
  await settledKey(state, machine.uuid, second);
  strictEqual((await listResources(state, JoinRefusal)).length, 0);
});

Deno.test("a cluster member with a mismatched node token is verified by its cluster", async () => {
  await using server = await startServerProcess();
  const { state } = server;
  const world = createWorld(() => Date.now());
  await using first = startTestMachine(server, world);
  await using second = startTestMachine(server, world);
  const machines = [first, second];
  for (const { uuid } of machines) await settledKey(state, uuid);
  await makeCluster(state, first.uuid, second.uuid);
  // As after the state was restored from an old copy.
  for (const machine of machines) {
    const key = await settledKey(state, machine.uuid);
    await machine.powerOff();
    machine.disk.meta.clear();
    machine.powerOn();
    await settledKey(state, machine.uuid, key);
  }
  strictEqual((await listResources(state, JoinRefusal)).length, 0);
});

Deno.test("an operator can readmit and remove a wiped cluster member", async () => {
  await using server = await startServerProcess();
  await using machine = startTestMachine(server);
  const { state } = server;
  const { uuid } = machine;
  await settledKey(state, uuid);
  await makeCluster(state, uuid);
  const installed = await settledKey(state, uuid);
  await machine.powerOff();
  machine.wipeDisk();
  machine.powerOn();
  match(await refusalOf(state, uuid), new RegExp(`batuta ctl machine readmit ${uuid}`));
  const [removed, why] = await ctl(server, "machine", "delete", uuid);
  strictEqual(removed, 1);
  match(why, /belongs to cluster "one".*machinesetnode/s);

  const [readmitted, said] = await ctl(server, "machine", "readmit", uuid.toUpperCase());
  strictEqual(readmitted, 0, said);
  await settledKey(state, uuid, installed);
  strictEqual(machine.view().stage, "maintenance");

  await unprotect(state, "one");
  await state.teardownAndDestroy({ namespace: "default", type: Cluster.type, id: "one" });
  const [code, output] = await ctl(server, "machine", "delete", machine.view().hostname);
  strictEqual(code, 0, output);
  strictEqual((await listResources(state, MachineStatus)).length, 0);
  machine.reboot();
  await settledKey(state, uuid);
});

Deno.test("an installed image has no join token, and its machine returns after a reset", async () => {
  await using server = await startServerProcess();
  await using machine = startTestMachine(server);
  const { state } = server;
  const { uuid } = machine;
  await settledKey(state, uuid);
  await makeCluster(state, uuid);
  const schematic = machine.installation?.schematicText ?? "";
  match(schematic, /siderolink\.api=/);
  strictEqual(schematic.includes(JOIN_TOKEN), false);
  const installed = await settledKey(state, uuid);
  await unprotect(state, "one");
  await state.teardownAndDestroy(refOf(Cluster, "one"));
  await settledKey(state, uuid, installed);
  strictEqual(machine.view().stage, "maintenance");

  // Without its Link the machine is unknown, and needs a readmission.
  strictEqual((await ctl(server, "machine", "delete", uuid))[0], 0);
  machine.reboot();
  await within(DEADLINE_MS, "the machine is refused", async () => {
    return (await listResources(state, StrangerRefusal)).length > 0;
  });
  strictEqual((await listResources(state, Link)).length, 0);
  strictEqual((await ctl(server, "machine", "readmit", uuid))[0], 0);
  const readmitted = await settledKey(state, uuid);
  machine.reboot();
  await settledKey(state, uuid, readmitted);
});

Deno.test("clients can delete a lost machine through its Link or its Machine", async () => {
  await using server = await startServerProcess();
  await using machine = startTestMachine(server);
  const { state } = server;
  const { uuid: id } = machine;
  await settledKey(state, id);
  await makeCluster(state, id);
  await machine.powerOff();
  await unprotect(state, "one");
  // Clients that delete a cluster with lost machines destroy the Link first and wait for that.
  await state.teardownAndDestroy(refOf(Link, id));
  strictEqual((await listResources(state, Machine)).length, 0);
  await state.teardownAndDestroy(refOf(MachineSetNode, id));
  await within(DEADLINE_MS, "the cluster has let go", async () => {
    return (await listResources(state, ClusterMachine)).length === 0;
  });

  machine.wipeDisk();
  machine.powerOn();
  await settledKey(state, id);
  // This client only starts the teardown and never destroys the resource.
  await state.teardown(refOf(Machine, id));
  await within(DEADLINE_MS, "nothing is known of the machine", async () => {
    const types = [Link, Machine, MachineStatus, NodeUniqueTokenStatus];
    return (await Promise.all(types.map((type) => listResources(state, type)))).flat().length === 0;
  });
});

Deno.test("a machine with a vendor's placeholder UUID joins, and a second one gets instructions", async () => {
  const uuid = parseMachineId("03000200-0400-0500-0006-000700080009");
  if (uuid === undefined) throw new Error("The UUID is malformed");
  await using server = await startServerProcess();
  await using first = startTestMachine(server, undefined, {
    hardware: hardwareOf("first", 1, { uuid }),
  });
  const { state } = server;
  const key = await settledKey(state, uuid);
  await using second = startTestMachine(server, undefined, {
    hardware: hardwareOf("second", 1, { uuid }),
  });
  match(await refusalOf(state, uuid), /UUIDOverride/);
  // Even when only one is powered on at a time, they are not treated as the same machine.
  await first.powerOff();
  second.reboot();
  await second.until(({ address }) => address !== "", AbortSignal.timeout(DEADLINE_MS));
  await within(DEADLINE_MS, "the second machine was looked at", async () => {
    const refusals = await listResources(state, JoinRefusal);
    return refusals.some(({ spec }) => spec.code === "HardwareMismatch");
  });
  await second.powerOff();
  first.powerOn();
  await settledKey(state, uuid, key);
  // Follow the advice in the refusal: override the UUID in META.
  const own = crypto.randomUUID();
  second.disk.meta.set(META_UUID_OVERRIDE, own);
  second.powerOn();
  await settledKey(state, own);
  strictEqual((await listResources(state, Link)).length, 2);
});

Deno.test("boards with one UUID get their own once it is split, and keep them over reboots", async () => {
  await using server = await startServerProcess();
  await using first = startTestMachine(server);
  const { state } = server;
  const uuid = parseMachineId(first.uuid);
  if (uuid === undefined) throw new Error("The UUID is malformed");
  const key = await settledKey(state, uuid);
  await using second = startTestMachine(server, undefined, {
    hardware: hardwareOf("second", 1, { uuid }),
  });
  match(await refusalOf(state, uuid), /batuta ctl machine split/);
  strictEqual((await ctl(server, "machine", "split", uuid))[0], 0);
  const ids = async () => (await listResources(state, Link)).map(({ metadata }) => metadata.id);
  await within(DEADLINE_MS, "there are two", async () => (await ids()).length === 2);
  const own = (await ids()).find((id) => id !== uuid) ?? "";
  const ownKey = await settledKey(state, own);
  strictEqual(await settledKey(state, uuid), key);
  first.reboot();
  second.reboot();
  await settledKey(state, own, ownKey);
  await settledKey(state, uuid, key);
  strictEqual((await ids()).length, 2);
});

Deno.test("an installed machine works without its join token, and its node token can be revoked or reset", async () => {
  await using server = await startServerProcess();
  const { state } = server;
  const say = async (line: string) => (await ctl(server, ...line.split(" ")))[1];
  const secret = (await say("jointoken create edge --uses 1 --ttl 1h")).trim();
  const options = { kernelArgs: kernelArgs(server.provisionPort).replace(JOIN_TOKEN, secret) };
  await using machine = startTestMachine(server, undefined, options);
  const { uuid } = machine;
  await settledKey(state, uuid);
  await server.end("SIGKILL");
  await server.start();
  await using late = startTestMachine(server, undefined, options);
  match(await refusalOf(state, late.uuid), /used up/);
  match(await say("jointoken list"), /^edge +\w{16} +used up +\S+Z +1\/1 +1 +1 +any$/m);
  match(await say("jointoken revoke edge"), new RegExp(`without --force.*${uuid}`, "s"));
  await makeCluster(state, uuid);
  await within(
    DEADLINE_MS,
    "it needs no join token",
    async () => / one +no$/m.test(await say("jointoken machines edge")),
  );
  match(await say("jointoken delete edge"), /"edge" is deleted/);
  let key = await settledKey(state, uuid);
  machine.reboot();
  key = await settledKey(state, uuid, key);

  const nodeToken = () => machine.disk.meta.get(META_UNIQUE_TOKEN);
  const getsAnotherToken = async (): Promise<void> => {
    const before = nodeToken();
    machine.powerOn();
    key = await settledKey(state, uuid, key);
    await within(
      DEADLINE_MS,
      "it has another node token",
      () => Promise.resolve(nodeToken() !== before),
    );
  };
  match(await say(`machine revoke ${uuid}`), /is revoked and disconnected.*cluster "one"/s);
  strictEqual((await listResources(state, Link))[0]?.spec.connected, false);
  machine.reboot();
  match(await refusalOf(state, uuid), /is revoked/);
  await machine.powerOff();
  match(await say(`machine readmit ${uuid}`), /no longer revoked/);
  await getsAnotherToken();

  match(await say(`machine reset-token ${uuid}`), /it is connected/);
  await machine.powerOff();
  await within(
    DEADLINE_MS,
    "it is away",
    async () => (await listResources(state, Link))[0]?.spec.connected === false,
  );
  match(await say(`machine reset-token ${uuid}`), /was reset/);
  await getsAnotherToken();
});
