// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { MachineList_RowSchema } from "../../../proto/gen/batuta/lists_pb.ts";
import { cellsOf, rowOf } from "./list.ts";

Deno.test("the table has no number for the cores and the memory of an unread machine", () => {
  const cells = [{ cores: 4, memoryMib: 2048 }, {}]
    .map((row) => cellsOf(rowOf(create(MachineList_RowSchema, row))));
  deepStrictEqual(cells.map(({ cores, memory }) => [cores, memory]), [[4, "2GiB"], ["", ""]]);
});
