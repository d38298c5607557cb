// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, throws } from "node:assert/strict";
import { applyLimit } from "./limit.ts";

const HOSTS = [
  { sid: "a.test", covens: ["web"], role: "Primary" },
  { sid: "b.test", covens: ["web"], role: "" },
  { sid: "c.test", covens: ["db"], role: "" },
];

Deno.test("a limit selects by name, coven or role, as people type them", () => {
  const select = (...patterns: string[]) => [...applyLimit(HOSTS, patterns)];
  deepStrictEqual(select(" C.Test. "), ["c.test"]);
  deepStrictEqual(select("PRIMARY"), ["a.test"]);
  deepStrictEqual(select("web", "!primary"), ["b.test"]);
});

Deno.test("a limit that selects no host is refused", () => {
  throws(() => applyLimit(HOSTS, ["wbe"]), /Cannot apply the limit: .*wbe/);
});
