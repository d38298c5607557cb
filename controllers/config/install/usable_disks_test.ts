// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { MachineStatusSpec_HardwareStatus_BlockDeviceSchema as BlockDevice } from "../../../proto/gen/omni/specs_pb.ts";
import { isPhysicalDisk } from "../../../resources/machine/machine.ts";
import { checkDisks } from "./usable_disks.ts";

Deno.test("an encrypted volume and a CD drive are neither install disks nor storage", () => {
  const devices = [
    { devPath: "/dev/dm-1", secondaryDisks: ["vda4"] },
    { devPath: "/dev/sr0", cdrom: true },
    { devPath: "/dev/vda", systemDisk: true },
  ].map((device) => create(BlockDevice, { size: 17_000_000_000n, ...device }));
  deepStrictEqual(checkDisks(devices).map(({ skipReason }) => skipReason), [
    "it is a volume on the system disk",
    "it is a CD drive",
    "",
  ]);
  deepStrictEqual(devices.map(isPhysicalDisk), [false, false, true]);
});
