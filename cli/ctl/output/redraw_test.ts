// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { sanitize } from "../../output_write.ts";
import { createRedrawing } from "./redraw.ts";

Deno.test("a frame starts in the first column, also after the echo of Ctrl-C", () => {
  const written: string[] = [];
  const show = createRedrawing(
    (text) => written.push(sanitize(text)),
    () => ({ columns: 80, rows: 24 }),
  );
  show(() => ["a", "b"], false);
  show(() => ["c"], true);
  assert.deepEqual(written, ["a\nb\n", "\r\x1b[2A\x1b[Jc\n"]);
});
