// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual, throws } from "node:assert/strict";
import { fillLimits } from "./inline_limits.ts";

const WAIT = { name: "WAIT_MS", topic: "Server", description: "A wait.", value: "7 days" };
const TEXT = 'See [all](limits.md). It ends after [1 day](../reference/limits.md "WAIT_MS").';

Deno.test("a link that names a limit gets its value", () => {
  strictEqual(fillLimits(TEXT, [WAIT]), TEXT.replace("1 day", "7 days"));
});

Deno.test("an unknown or ambiguous limit is an error", () => {
  throws(() => fillLimits(TEXT, []), /No constant WAIT_MS/);
  throws(() => fillLimits(TEXT, [WAIT, WAIT]), /Several limits are named WAIT_MS/);
});
