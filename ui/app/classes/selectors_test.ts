// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { labelsMatch } from "../../../lib/cosi/state/label_query.ts";
import { parseNewSelector } from "../../../lib/cosi/state/label_selector.ts";
import { parseFilter } from "../../core/fleet/filter.ts";
import type { MachineRow } from "../../core/fleet/row.ts";
import { forSeeds, rowOf } from "../../core/fleet/testing.ts";
import { matcherOf, selectorOfFilter } from "./selectors.ts";

type Roll = (sides: number) => number;

const LABELS: Readonly<Record<string, readonly string[]>> = {
  "site": ["north", "North", "south", "north west", "gpu"],
  "room": ["hall", "hall 2", "4"],
  "gpu": ["", "a100"],
  "arch": ["amd64"],
  "omni.sidero.dev/arch": ["amd64", "arm64"],
  "omni.sidero.dev/cores": ["4", "16"],
  "omni.sidero.dev/mem": ["8GiB", "64GiB"],
};
const KEYS = [...Object.keys(LABELS), "Site", "cores", "mem", "none"];
const MISTAKES = ["nor*", '"hall 2"', "north,south", "north gpu", "32", "8GiB", "1.5", "west"];

function pick<T>(roll: Roll, all: readonly T[]): T {
  const picked = all[roll(all.length)];
  ok(picked !== undefined);
  return picked;
}

/** Some labels and values are missing from each fleet. */
function drawFleet(roll: Roll): MachineRow[] {
  const kinds = Object.entries(LABELS).filter(() => roll(5) > 0);
  return Array.from({ length: 2 + roll(8) }, (_, at) => {
    const labels = kinds.filter(() => roll(4) > 0).map(([key, all]) => [key, pick(roll, all)]);
    return rowOf(`m${at}`, { labels: Object.fromEntries(labels) });
  });
}

function drawTerm(roll: Roll): string {
  const key = pick(roll, KEYS);
  const value = () => pick(roll, roll(4) > 0 && LABELS[key] || MISTAKES);
  const sign = pick(roll, ["=", " = ", "==", "!=", ">=", " < "]);
  return pick(roll, [
    key + sign + value(),
    key + sign + value(),
    `${key} ${pick(roll, ["in", "notin"])} (${value()}, ${value()})`,
    pick(roll, ["", "!", "label:"]) + key,
  ]);
}

function namesOf(rows: readonly MachineRow[], matches: (row: MachineRow) => boolean): string[] {
  return rows.filter(matches).map(({ name }) => name);
}

Deno.test("a filter, a class and the server select the same machines, or one of them refuses", async () => {
  const counts = { compared: 0, saved: 0 };
  await forSeeds(3_000, (roll) => {
    const rows = drawFleet(roll);
    const text = Array.from({ length: 1 + roll(3) }, () => drawTerm(roll))
      .join(pick(roll, [", ", ",", " "]));
    const [filter, ofClass] = [parseFilter(text, rows), matcherOf([text], [text], rows)];
    const shown = namesOf(rows, filter.matches);
    if (ofClass.problem === undefined) {
      const queries = [parseNewSelector(text)];
      const selected = namesOf(rows, ({ labels }) => labelsMatch(queries, labels));
      deepStrictEqual(namesOf(rows, ofClass.matches), selected, text);
      const hasFreeText = filter.terms.some(({ selector }) => selector === undefined);
      if (filter.problem === undefined && !hasFreeText) {
        deepStrictEqual(shown, selected, text);
        counts.compared++;
      }
    }
    const { selector } = selectorOfFilter(text, rows);
    if (selector === undefined) return;
    const queries = [parseNewSelector(selector)];
    deepStrictEqual(namesOf(rows, ({ labels }) => labelsMatch(queries, labels)), shown, text);
    counts.saved++;
  });
  ok(counts.compared > 500 && counts.saved > 500, JSON.stringify(counts));
});

const ROWS = [
  rowOf("a", { labels: { site: "north", room: "hall 2", gpu: "", "omni.sidero.dev/cores": "16" } }),
  rowOf("b", { labels: { site: "south", "omni.sidero.dev/cores": "4" } }),
];

Deno.test("selectorOfFilter() spells label terms as a selector, and names the others", () => {
  const cases = {
    "site=north gpu": "site=north, gpu",
    "site=north,south cores>=8": "site in (north, south), omni.sidero.dev/cores>=8",
    '!label:gpu room!="hall 2"': "!gpu, room notin (hall 2)",
  };
  for (const [filter, selector] of Object.entries(cases)) {
    deepStrictEqual(selectorOfFilter(filter, ROWS), { selector });
  }
  match(selectorOfFilter("site=n* !locked", ROWS).problem ?? "", /express site=n\* !locked$/);
});

Deno.test("matcherOf() refuses a new selector with quotes, and keeps the meaning of a stored one", () => {
  const selectors = ['room!="hall 2"'];
  const added = matcherOf(selectors, selectors, ROWS);
  match(added.problem ?? "", /write hall 2 instead/);
  deepStrictEqual(namesOf(ROWS, added.matches), []);
  deepStrictEqual(namesOf(ROWS, matcherOf(selectors, [], ROWS).matches), ["a", "b"]);
  const short = matcherOf(["arch=amd64"], ["arch=amd64"], ROWS);
  strictEqual(short.problem, undefined);
  match(short.advice ?? "", /write omni.sidero.dev\/arch/);
});
