// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { putResource } from "../../../lib/cosi/typed.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { checkSelectors } from "./selector_check.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";

Deno.test("checkSelectors() names a stored selector with quotes, and its right spelling", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const matchLabels = ['room!="hall 2"', "room!=hall 2", "(", ""];
  await putResource(state, MachineClass, { id: "rest", spec: { matchLabels } });
  deepStrictEqual(checkSelectors(state).map(({ message }) => message), [
    'MachineClass rest has room!="hall 2", but a selector has no quotes: write hall 2 instead of "hall 2"',
  ]);
});
