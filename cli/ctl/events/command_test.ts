// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual, throws } from "node:assert/strict";
import { clusterFirst } from "../options.ts";
import { readPastTime } from "../usage.ts";

Deno.test("a date or time is in UTC unless it has an offset", () => {
  for (
    const text of [
      " 2026-03-01",
      "2026-03-01 00:00",
      "2026-03-01t00:00:00z",
      "2026-03-01T03:00+03:00",
    ]
  ) {
    strictEqual(readPastTime("--since", text), Date.UTC(2026, 2, 1), text);
  }
  for (const text of ["", "0", "2026-02-30", "01/03/2026", "yesterday"]) {
    throws(() => readPastTime("--since", text), /--since must be/, text);
  }
});

Deno.test("--cluster replaces the first argument", () => {
  deepStrictEqual(clusterFirst({}, "lab", "file"), ["lab", "file"]);
  deepStrictEqual(clusterFirst({ cluster: "lab" }, "file", undefined).slice(0, 2), ["lab", "file"]);
  throws(() => clusterFirst({ cluster: "lab" }, "prod"), /either/);
});
