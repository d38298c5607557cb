// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// How a real server admits replaced hardware, by the troubleshooting page's recipes, and a copy of a member.

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import { findResource, putResource } from "../../lib/cosi/typed.ts";
import { copyDisk } from "../../lab/disk.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { createWorld } from "../../lab/world.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_MACHINE } from "../../resources/labels.ts";
import { JoinRefusal } from "../../resources/link/admission.ts";
import { Link } from "../../resources/link/link.ts";
import { isReady } from "../../resources/machine/machine_state.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  startTestMachine,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import {
  ctl,
  listResources,
  type ServerProcess,
  startServerProcess,
  within,
} from "../support/server_process.ts";

const PAGE = await Deno.readTextFile(
  new URL("../../docs/operate/troubleshooting.md", import.meta.url),
);

/** The arguments of each command under a heading, with the placeholders replaced. */
function recipe(heading: string, values: Readonly<Record<string, string>>): string[][] {
  const block = PAGE.split(`## ${heading}\n`)[1]?.split("```")[1] ?? "";
  return block.trim().split("\n").slice(1)
    .map((line) => line.split(" ").slice(2).map((word) => values[word] ?? word));
}

async function run(server: ServerProcess, ...args: string[]): Promise<string> {
  const [code, output] = await ctl(server, ...args);
  strictEqual(code, 0, output);
  return output;
}

function untilReady({ state }: ServerProcess, id: string): Promise<void> {
  return within(DEADLINE_MS, `${id} is ready`, async () => {
    const status = await findResource(state, ClusterMachineStatus, id);
    return status !== undefined && isReady(status) && status.spec.configUpToDate;
  });
}

function untilRefused({ state }: ServerProcess, id: string, code: string): Promise<void> {
  const has = async () => (await findResource(state, JoinRefusal, id))?.spec.code === code;
  return within(DEADLINE_MS, code, has);
}

function untilWaits({ state }: ServerProcess, code: string): Promise<void> {
  const has = async () =>
    (await listResources(state, ControllerWait)).some(({ spec }) => spec.code === code);
  return within(DEADLINE_MS, code, has);
}

async function startSite(cleanup: AsyncDisposableStack, diskEncryption = false) {
  const settings = { kms: { enabled: true } };
  const server = cleanup.use(await startServerProcess({ settings }));
  const world = createWorld(() => Date.now());
  const start = (number: number, options = {}) =>
    cleanup.use(
      startTestMachine(server, world, { hardware: hardwareOf("rack", number), ...options }),
    );
  const [plane, worker] = [start(1), start(2)];
  for (const { uuid } of [plane, worker]) await untilInventoried(server.state, uuid);
  await putResource(server.state, ConfigPatch, {
    id: "name",
    labels: { [LABEL_MACHINE]: worker.uuid },
    spec: { data: 'apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: store-1\nauto: "off"\n' },
  });
  await createCluster(server.state, [plane.uuid], [worker.uuid], { diskEncryption });
  for (const { uuid } of [plane, worker]) await untilReady(server, uuid);
  return { server, plane, worker, start };
}

function changesOf({ calls, bootId }: EmulatedMachine) {
  return [bootId, ...["Reset", "Reboot", "ApplyConfiguration"].map((name) => calls.get(name))];
}

Deno.test("the only control plane keeps an encrypted disk through a new mainboard and a crash", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { server, plane } = await startSite(cleanup, true);
  const { uuid: id, hostname, address } = plane.view();
  const { etcdMemberId } = plane.disk;
  await plane.powerOff();
  plane.replaceMainboard(hardwareOf("spare", 1));
  plane.powerOn();
  await untilRefused(server, id, "MachineReturned");
  const values = { "worker-1": hostname, "NEW-UUID": plane.uuid };
  const [, readmit = []] = recipe("A mainboard was replaced", values);
  match((await ctl(server, ...readmit))[1], /without confirmation: .*is not wiped or rebooted/s);
  strictEqual(plane.view().address, "");
  strictEqual(plane.view().services.cri, undefined);
  strictEqual(await findResource(server.state, Link, plane.uuid), undefined);
  const before = changesOf(plane);
  await run(server, ...readmit, "--yes");
  await server.end("SIGKILL");
  await server.start();
  await run(server, ...readmit, "--yes");
  await plane.until(
    (view) => view.isReady && view.address === address,
    AbortSignal.timeout(DEADLINE_MS),
  );
  await untilReady(server, id);
  deepStrictEqual(changesOf(plane), before);
  deepStrictEqual([plane.view().hostname, plane.disk.etcdMemberId], [hostname, etcdMemberId]);
});

Deno.test("a worker with a new system disk returns to its cluster with its own patch", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { server, worker } = await startSite(cleanup);
  await worker.powerOff();
  worker.wipeDisk();
  worker.powerOn();
  await untilRefused(server, worker.uuid, "NodeTokenMismatch");
  const values = { "MACHINE-UUID": worker.uuid, prod: CLUSTER };
  for (const args of recipe("A system disk was replaced", values)) {
    await run(server, ...args, "--yes");
  }
  await untilReady(server, worker.uuid);
  strictEqual(worker.view().hostname, "store-1");
});

Deno.test("a running copy gets no tunnel, and holds the wipe until one of the two is chosen", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { server, worker, start } = await startSite(cleanup);
  const { uuid } = worker;
  const copy = start(3, {
    disk: copyDisk(worker),
    hardware: hardwareOf("rack", 3, { uuid: worker.hardware.uuid }),
  });
  await untilRefused(server, uuid, "MachineCopied");
  const readmit = ["machine", "readmit", uuid, "--as", uuid, "--yes"];
  match((await ctl(server, ...readmit))[1], /it still answers/);
  match(await run(server, "machine", "wipe", uuid, "--yes", "--no-wait"), /may have to wait/);
  await untilWaits(server, "MachineCopied");
  deepStrictEqual([worker.calls.get("Reset"), copy.view().address], [undefined, ""]);
  await worker.powerOff();
  match(await run(server, ...readmit), /its requested removal then continues/);
  await copy.until(({ stage }) => stage === "maintenance", AbortSignal.timeout(DEADLINE_MS));
  doesNotMatch((await ctl(server, "explain"))[1], /runs a copy/);
});
