// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { listSelectors, rangeOfQuery } from "./promql.ts";

Deno.test("rangeOfQuery() finds the longest range outside of strings", () => {
  const queries = [
    "up",
    'rate(a{code=~"[5h]"}[1m30s]) / rate(b[ 45s ])',
    "max_over_time(a[1h:5m])",
  ];
  deepStrictEqual([...queries, "rate(a[90])"].map(rangeOfQuery), [0, 90_000, 3_600_000, 90_000]);
});

Deno.test("listSelectors() takes no function, label, keyword or string for a metric", () => {
  const cases = {
    "sum by (job) (rate(errors_total[1m])) or vector(0)": ["errors_total 60000 2"],
    'SUM(a {b="}[5m]"} offset 5m) WITHOUT (c) # d': ['a{b="}[5m]"} 0 1'],
    "a:b / on(c, d) group_left online > bool 1e3 < Inf": ["a:b 0 1", "online 0 1"],
    'up and {__name__="a"}': ["up 0 1", '{__name__="a"} 0 1'],
    "max_over_time(a[30s]) + rate(b[5m:1m])": ["a 30000 1", "b 0 2"],
    'label_replace(vector(1), "a", "b", "", "")': [],
  };
  for (const [query, expected] of Object.entries(cases)) {
    deepStrictEqual(listSelectors(query).map((each) => Object.values(each).join(" ")), expected);
  }
});
