// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert";
import { newSetDraft, scalingOf } from "./set_draft.ts";

const picked = (...machines: string[]) => ({ ...newSetDraft(true), machines: new Set(machines) });

Deno.test("scalingOf() names only the machines that the user has changed", () => {
  deepStrictEqual(scalingOf("one", picked("young", "kept"), picked("old", "kept")), {
    cluster: "one",
    set: "control-planes",
    createSet: false,
    add: ["young"],
    remove: ["old"],
  });
});

Deno.test("scalingOf() gives a new set its class and its size", () => {
  const draft = { ...newSetDraft(false), name: " gpu ", machineClass: "any", size: 0 };
  const target = { cluster: "one", set: "gpu", createSet: true, machineClass: "any" };
  deepStrictEqual(scalingOf("one", draft), { ...target, workers: 0 });
  deepStrictEqual(scalingOf("one", { ...draft, takesAll: true }), { ...target, takeAll: true });
});
