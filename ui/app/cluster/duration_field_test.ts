// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import { parseDurationField } from "./duration_field.ts";

Deno.test("parseDurationField() accepts days, and gives them in the syntax that resources take", () => {
  deepStrictEqual(["2d", " 1 D", "1h 30M", ""].map(parseDurationField), [
    { ms: 172_800_000, word: "48h", error: "" },
    { ms: 86_400_000, word: "24h", error: "" },
    { ms: 5_400_000, word: "1h30m", error: "" },
    { ms: 0, word: "", error: "" },
  ]);
  for (const text of ["0d", "-1d", "d", "soon"]) match(parseDurationField(text).error, /such as/);
});
