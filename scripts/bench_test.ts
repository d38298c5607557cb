// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { cellsOf, formatValue, mergeResults, parseFigure } from "./bench_table.ts";

Deno.test("parseFigure() reads figures and nothing else", () => {
  const figure = { name: "join", value: 1.5, unit: "s" };
  deepStrictEqual(parseFigure('{"name":"join","value":1.5,"unit":"s","extra":1}'), figure);
  const compared = { ...figure, peer: "Go", peerValue: 3 };
  deepStrictEqual(parseFigure(JSON.stringify(compared)), compared);
  for (const line of ["", "text", "{", '{"name":"a"}', '{"name":"a","value":"1","unit":"s"}']) {
    strictEqual(parseFigure(line), undefined);
  }
});

Deno.test("formatValue() writes three digits", () => {
  deepStrictEqual([0, 1.23456, 2, 99.96, 123.456, 54_810, 1_763_162].map(formatValue), [
    "0",
    "1.23",
    "2",
    "100",
    "123",
    "54,800",
    "1,760,000",
  ]);
});

const GET = { name: "Get", value: 30, unit: "/s", peer: "others", peerValue: 10 };

Deno.test("cellsOf() shows the peer and the ratio", () => {
  deepStrictEqual(cellsOf(GET), ["Get", "30/s", "10/s, others", "3.0"]);
  deepStrictEqual(cellsOf({ name: "join", value: 1, unit: "s" }), ["join", "1 s", "", ""]);
});

Deno.test("mergeResults() replaces a measured run with its machine and note, and keeps the rest", () => {
  const old = { machine: "2 cores", note: "busy", figures: [{ name: "a", value: 1, unit: "s" }] };
  deepStrictEqual(mergeResults({ lab: old, state: old }, [{ part: "state", ...GET }], "1 core"), {
    lab: old,
    state: { machine: "1 core", figures: [GET] },
  });
});

Deno.test("mergeResults() stores a figure without its baseline", () => {
  const { state } = mergeResults({}, [{ part: "state", ...GET, peer: "baseline" }], "1 core");
  deepStrictEqual(state?.figures, [{ name: "Get", value: 30, unit: "/s" }]);
});
