// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { about, defineReasons, subjectsOf, withContext } from "./reason.ts";

const { Waiting } = defineReasons({
  Waiting: {
    severity: "progress",
    message: (machines: readonly string[]) => about({ message: "waiting" }, machines),
    description: "Other machines go first.",
  },
});

Deno.test("a reason keeps its subjects apart by kind, whatever its message says", () => {
  const reason = withContext("machine/c", about(Waiting(["a", "", "b", "a"]), ["1"], "rollout"));
  deepStrictEqual(subjectsOf(reason, "machine"), ["a", "b"]);
  deepStrictEqual(subjectsOf(reason, "rollout"), ["1"]);
  deepStrictEqual(Waiting([]), { code: "Waiting", severity: "progress", message: "waiting" });
});
