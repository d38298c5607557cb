// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import {
  DiskContent_Kind as Content,
  DiskContentSchema,
} from "../../../proto/gen/batuta/disk_pb.ts";
import { identifyDisks } from "../../../resources/machine/disks.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { isSystemDiskReplaced } from "./lost_config.ts";

function disksOf(contents: Readonly<Record<string, Content>>) {
  const blockdevices = Object.entries(contents).map(([serial, kind]) => (
    { serial, size: 10n ** 11n, content: create(DiskContentSchema, { kind }) }
  ));
  return create(MachineStatus.schema, { hardware: { blockdevices } }).hardware?.blockdevices ?? [];
}

Deno.test("only an empty disk in place of the system disk leads to a new installation", () => {
  const former = identifyDisks(disksOf({ system: Content.DATA }))[0]?.id ?? "";
  for (
    const [contents, isReplaced] of [
      [{ new: Content.EMPTY }, true],
      [{ system: Content.EMPTY, data: Content.DATA }, true],
      [{ system: Content.DATA, spare: Content.EMPTY }, false],
      [{ data: Content.DATA }, false],
    ] as const
  ) {
    strictEqual(
      isSystemDiskReplaced(disksOf(contents), former),
      isReplaced,
      JSON.stringify(contents),
    );
  }
  strictEqual(isSystemDiskReplaced(disksOf({ new: Content.EMPTY }), ""), false);
});
