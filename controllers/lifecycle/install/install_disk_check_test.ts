// SPDX-License-Identifier: AGPL-3.0-or-later

import { rejects, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { DiskSpecSchema } from "../../../proto/gen/talos/resource/block_pb.ts";
import { MachineInstallDiskConfig } from "../../../resources/machine/installation.ts";
import { confirmInstallDisk } from "./install_disk_check.ts";

const ID = "1d4f0c6e-0000-4000-8000-000000000001";
const TARGET = { machineId: ID, address: "fdae::2", boot: "a" };

/** Confirms a disk on a machine whose disks have these serial numbers, in the order of their paths. */
function confirm(disk: string, serials: readonly string[], { isInstalled = false } = {}) {
  const disks = serials.map((serial, index) => {
    const name = `sd${"abc"[index]}`;
    const spec = create(DiskSpecSchema, { devPath: `/dev/${name}`, size: 9_000_000_000n, serial });
    return { name, spec, isSystemDisk: isInstalled && index === 0 };
  });
  const wanted = fakeResource(MachineInstallDiskConfig, ID, {
    diskSelector: 'disk.serial == "wanted"',
  });
  const talos = { readDisks: () => Promise.resolve(disks) };
  const requested = { config: wanted, patches: undefined };
  return confirmInstallDisk(talos, TARGET, requested, disk, new AbortController().signal);
}

Deno.test("confirmInstallDisk() fails if the device names have changed", async () => {
  strictEqual(await confirm("/dev/sdb", ["other", "wanted"]), undefined);
  await rejects(() => confirm("/dev/sdb", ["wanted", "other"]), {
    code: "unavailable",
    message: 'Cannot install on "/dev/sdb": the disk selection has changed to "/dev/sda"',
  });
  await rejects(() => confirm("/dev/sdb", ["other", "another"]), {
    message: /the disk selection has changed to none, because disk selector .* selects no disk$/,
  });
  // The check is skipped if Talos is already installed.
  strictEqual(await confirm("/dev/sdb", ["other"], { isInstalled: true }), undefined);
});
