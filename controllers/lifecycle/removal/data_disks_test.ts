// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual, throws } from "node:assert/strict";
import { DiskSpecSchema } from "../../../proto/gen/talos/resource/block_pb.ts";
import type { MachineDisk } from "../../../talos/volumes.ts";
import { identifyDataDisks, locateDataDisks } from "./data_disks.ts";

function disk(name: string, serial: string, isSystemDisk = false): MachineDisk {
  const spec = create(DiskSpecSchema, { devPath: `/dev/${name}`, serial, size: 1n });
  return { name, spec, isSystemDisk };
}

/** A request without an ID. */
function identifyDisk({ spec: { devPath, serial, size } }: MachineDisk) {
  return { id: "", path: devPath, serial, size };
}

Deno.test("locateDataDisks() tells disks without a unique serial number apart by their bus", () => {
  for (const serial of ["", "same"]) {
    const on = (busPath: string, name: string): MachineDisk => {
      const found = disk(name, serial);
      return { ...found, spec: { ...found.spec, busPath } };
    };
    const wanted = identifyDataDisks([on("1", "sdb"), on("2", "sdc")]).slice(0, 1);
    deepStrictEqual(locateDataDisks(wanted, [on("2", "sdb"), on("1", "sdc")]), ["/dev/sdc"]);
    throws(() => locateDataDisks(wanted, [on("2", "sdb")]), /missing/);
  }
});

Deno.test("locateDataDisks() follows a renamed disk, and never takes another in its place", () => {
  const wanted = [identifyDisk(disk("sdb", "B"))];
  deepStrictEqual(locateDataDisks(wanted, [disk("sdb", "C"), disk("sdc", "B")]), ["/dev/sdc"]);
  const larger = disk("sdb", "B");
  larger.spec.size = 2n;
  for (const present of [disk("sdb", "C"), disk("sdb", "B", true), larger]) {
    throws(() => locateDataDisks(wanted, [present]), /was \/dev\/sdb .* is missing/);
  }
  throws(() => locateDataDisks([identifyDisk(disk("vdb", ""))], [disk("vdc", "")]), /missing/);
});

Deno.test("locateDataDisks() needs the path of a disk whose serial number is not unique", () => {
  for (const serial of ["", "same"]) {
    const disks = [disk("sdb", serial), disk("sdc", serial)];
    deepStrictEqual(locateDataDisks([identifyDisk(disk("sdc", serial))], disks), ["/dev/sdc"]);
  }
});

Deno.test("locateDataDisks() takes no read-only disk, no CD-ROM and no disk with another WWID", () => {
  const wanted = disk("sdb", "B");
  for (const fields of [{ readonly: true }, { cdrom: true }, { wwid: "other" }]) {
    const present = { ...wanted, spec: { ...wanted.spec, ...fields } };
    throws(() => locateDataDisks([identifyDisk(wanted)], [present]), /missing/);
  }
});
