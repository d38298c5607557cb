// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { failingControlPlanes } from "./failing_control_planes.ts";

Deno.test("an endpoint fails from its first failed probe until one passes", () => {
  let nowMs = 0;
  const { failing, list, record } = failingControlPlanes({ nowMs: () => ++nowMs });
  list({ cluster: "c", endpoints: ["a", "b"] });
  deepStrictEqual([record("c", "a", false), record("c", "a", false)], [true, false]);
  deepStrictEqual([...failing], [["a", 1]]);
  record("c", "a", true);
  deepStrictEqual([...failing], []);
});

Deno.test("an endpoint that its cluster drops fails at once, although it is still ready", () => {
  const { failing, list, record } = failingControlPlanes({ nowMs: () => 7 });
  list({ cluster: "c", endpoints: ["a", "b"] });
  list({ cluster: "other", endpoints: ["x"] });
  list({ cluster: "c", endpoints: ["b"] });
  record("c", "a", true);
  deepStrictEqual([...failing], [["a", 7]]);
  list({ cluster: "c", endpoints: ["a", "b"] });
  record("c", "a", true);
  deepStrictEqual([...failing], []);
});
