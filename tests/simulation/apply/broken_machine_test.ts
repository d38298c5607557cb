// SPDX-License-Identifier: AGPL-3.0-or-later

import { meetsBrokenMachine, startApplyCell } from "./events.ts";

Deno.test("apply does not exit with 0 while a machine is as broken as before", async () => {
  const cell = await startApplyCell("inert patch", false);
  await using _site = cell.user;
  await meetsBrokenMachine(cell);
});
