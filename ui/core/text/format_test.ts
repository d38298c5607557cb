// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { withLocalTimes } from "./format.ts";

Deno.test("withLocalTimes() words the times of a message, and keeps other text", () => {
  match(
    withLocalTimes("soaking until 2027-01-15T12:30:00Z: ok"),
    /^soaking until 1[456] Jan 2027,? (?:at )?\d\d:\d\d \S+: ok$/,
  );
  const others = "20270115T123000Z.snapshot 2027-13-45T12:30:00Z";
  strictEqual(withLocalTimes(others), others);
});
