// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { virtualClock } from "../../lib/base/testing_clock.ts";
import { Tickets } from "./tickets.ts";

Deno.test("a flood from one client evicts only that client's tickets", () => {
  const tickets = new Tickets<string>(virtualClock(), 1000);
  const early = tickets.issue("ann", "early");
  const [oldest = ""] = Array.from({ length: 1100 }, () => tickets.issue("flood", "flood"));
  const late = tickets.issue("bob", "late");
  const taken = [early, oldest, late, late].map((id) => tickets.take(id));
  deepStrictEqual(taken, ["early", undefined, "late", undefined]);
});
