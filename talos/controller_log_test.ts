// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { findControllerFailures } from "./controller_log.ts";

const FIELDS = '"component": "controller-runtime", "controller": "k8s.NodeApplyController"';
const at = (second: number): string => new Date(second * 1000).toISOString();
const starts = (second: number): string =>
  `${at(second)} \x1b[35mDEBUG\x1b[0m controller starting {${FIELDS}}`;
const fails = (second: number, error = "not allowed"): string =>
  `${at(second)} \x1b[31mERROR\x1b[0m controller failed {${FIELDS}, "error": "${error}"}`;

Deno.test("findControllerFailures() reports a controller until it outlives its failed runs", () => {
  const cases: readonly (readonly [string[], number[]])[] = [
    [[starts(0), "", "other text"], []],
    [[fails(100)], [Infinity]],
    [[starts(0), fails(100), starts(101)], []],
    [[fails(100), starts(101), fails(101), starts(102)], [102_000]],
    [[fails(100), starts(101), fails(111), starts(112)], [127_000]],
    [[fails(100, "dial tcp 127.0.0.1:7445: connect: connection refused")], []],
  ];
  for (const [lines, times] of cases) {
    deepStrictEqual(
      findControllerFailures(lines),
      times.map((untilMs) => ({ name: "k8s.NodeApplyController", untilMs })),
    );
  }
});
