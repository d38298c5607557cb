// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { listResources, putResource } from "../../../lib/cosi/typed.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { cellsOf, rowOf } from "./list.ts";

Deno.test("the table has no number for the cores and the memory of an unread machine", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const hardware = { processors: [{ coreCount: 4 }], memoryModules: [{ sizeMb: 2048 }] };
  await putResource(state, MachineStatus, { id: "read", spec: { hardware } });
  await putResource(state, MachineStatus, { id: "unread", spec: {} });
  const cells = listResources(state, MachineStatus)
    .map((status) => cellsOf(rowOf(status, undefined, undefined, undefined)));
  deepStrictEqual(cells.map(({ cores, memory }) => [cores, memory]), [[4, "2GiB"], ["", ""]]);
});
