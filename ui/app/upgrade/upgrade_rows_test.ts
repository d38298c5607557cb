// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { summarizeRows } from "./upgrade_rows.ts";

Deno.test("a skipped worker is neither to upgrade nor up to date", () => {
  const rows = [
    { tone: "running", word: "up to date" },
    { tone: "offline", word: "skipped" },
    { tone: "offline", word: "offline" },
    { tone: "free", word: "planned" },
  ] as const;
  strictEqual(summarizeRows(rows, true), "2 machines to upgrade, control planes first");
  strictEqual(summarizeRows(rows, false), "1 of 4 machines up to date");
});
