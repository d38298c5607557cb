// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual, match, rejects, strictEqual } from "node:assert/strict";
import { putResource } from "../../../lib/cosi/typed.ts";
import { DiskContent_Kind as Kind } from "../../../proto/gen/batuta/disk_pb.ts";
import { DiskSpecSchema } from "../../../proto/gen/talos/resource/block_pb.ts";
import { type Disk, DiskSchema } from "../../../proto/gen/talos/storage_pb.ts";
import { LABEL_READY_TO_USE } from "../../../resources/labels.ts";
import { Machine, MachineStatus } from "../../../resources/machine/machine.ts";
import { type ConfigSources, createConfigs } from "../../view/preview/configs.ts";
import { wipeDisks } from "./disks.ts";
import { replace, wipeMember } from "./membership.ts";
import { type Operation, withFingerprint } from "./operation.ts";
import { startPool, uuid } from "./testing_pool.ts";

const CHANGED = /have changed since the plan/;

/** Each machine has two disks of one size, whose names `swap` exchanges. */
async function start() {
  const pool = await startPool();
  const [serials, wiped] = [["B", "A"], [] as string[]];
  const disks = () =>
    serials.map((serial, at) => ({ serial, devPath: `/dev/sd${"ab"[at]}`, size: 9_000_000_000n }));
  const swap = async () => {
    serials.reverse();
    const blockdevices = disks().map((disk) => ({ ...disk, content: { kind: Kind.EMPTY } }));
    await putResource(pool.state, MachineStatus, {
      id: uuid(4),
      spec: {
        connected: true,
        maintenance: true,
        talosVersion: "v1.12.9",
        hardware: { blockdevices },
      },
      labels: { [LABEL_READY_TO_USE]: "", rack: "" },
    });
  };
  await swap();
  const parts = {
    authorizer: { principalOf() {}, require() {}, audit() {} },
    configs: createConfigs({} as ConfigSources),
    talos: {
      readDisks: () =>
        disks().map((disk) => ({
          name: disk.devPath.slice(5),
          spec: create(DiskSpecSchema, disk),
        })),
    },
    machines: {
      listDisks: () =>
        disks().map((disk) => create(DiskSchema, { ...disk, deviceName: disk.devPath })),
      wipeDisk: (_: unknown, { deviceName }: Disk) => {
        wiped.push(disks().find(({ devPath }) => devPath === deviceName)?.serial ?? "");
        return swap();
      },
    },
  };
  const plan = async (number: number, work: (operation: Operation) => Promise<string[]>) => {
    const on = (dryRun: boolean) =>
      ({ ...pool.on(number, dryRun), ...parts }) as unknown as Operation;
    const { effects, fingerprint } = await withFingerprint(on(true), "", work);
    return {
      text: effects.join("; "),
      confirm: () => withFingerprint(on(false), fingerprint, work),
    };
  };
  return { ...pool, swap, plan, wiped };
}

Deno.test("a wipe erases only the planned disks of a free machine, whatever their names", async () => {
  await using site = await start();
  const one = await site.plan(4, (operation) => wipeDisks(operation, ["sda"], false));
  match(one.text, /sda \(9 GB, no known format\)/);
  await site.swap();
  await rejects(one.confirm(), CHANGED);
  await (await site.plan(4, (operation) => wipeDisks(operation, ["sda,sdb"], true))).confirm();
  deepStrictEqual(site.wiped, ["B", "A"]);
});

Deno.test("a wipe of disks is refused unless the machine is free and in maintenance mode", async () => {
  await using site = await start();
  const wipe = (number: number) =>
    site.plan(number, (operation) => wipeDisks(operation, ["sda"], false));
  await rejects(wipe(1), /only outside of clusters/);
  const { confirm } = await wipe(4);
  await putResource(site.state, MachineStatus, { id: uuid(4), spec: { connected: true } });
  await rejects(confirm(), /not in maintenance/);
  deepStrictEqual(site.wiped, []);
});

Deno.test("a removal does not start if the name of its data disk has moved", async () => {
  await using site = await start();
  await putResource(site.state, Machine, { id: uuid(1), spec: { connected: true } });
  const { confirm } = await site.plan(1, (operation) => wipeMember(operation, ["sdb"]));
  await site.swap();
  await rejects(confirm(), CHANGED);
  strictEqual(await site.reconcile(), "3: 1 2 3");
  await site.swap();
  await confirm();
  match(await site.reconcile(), /1-/);
});

Deno.test("a replacement names its successor's disk, also from a class, and takes no other", async () => {
  for (const named of ["", uuid(4)]) {
    await using site = await start();
    const plan = () => site.plan(1, (operation) => replace(operation, named));
    const { text, confirm } = await plan();
    match(text, /4 overwrites \/dev\/sda \(9 GB, no known format\)/);
    await site.swap();
    await rejects(confirm(), CHANGED);
    strictEqual(await site.reconcile(), "3: 1 2 3");
    await (await plan()).confirm();
    strictEqual(await site.reconcile(), "3: 1 2 3 4");
    strictEqual((await plan()).text, text);
    match((await site.plan(2, (operation) => replace(operation, ""))).text, /no free machine yet/);
  }
});
