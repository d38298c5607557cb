// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import type { ValueMap } from "../../../lib/lang/template/values.ts";
import { mergeEdits } from "./concurrent.ts";

const [ANN, BOB, EVE] = [{ name: "ann" }, { name: "bob" }, { name: "eve" }];
const OPENED = { port: "80", db: { host: "a", user: "b" }, users: [ANN, BOB], ports: ["1"] };

function merge(mine: ValueMap, theirs: ValueMap) {
  return mergeEdits(OPENED, { ...OPENED, ...mine }, { ...OPENED, ...theirs });
}

Deno.test("mergeEdits() keeps both changes of different values", () => {
  const admin = { ...ANN, role: "admin" };
  const cases: [mine: ValueMap, theirs: ValueMap, both: ValueMap][] = [
    [{}, { port: "81" }, { port: "81" }],
    [{ port: null }, { ports: [] }, { port: null, ports: [] }],
    [{ port: "81" }, { port: "81" }, { port: "81" }],
    [{ db: { host: "a" } }, { db: { host: "c", user: "b" } }, { db: { host: "c" } }],
    [{ users: [admin, BOB] }, { users: [ANN, BOB, EVE] }, { users: [admin, BOB, EVE] }],
    [{ users: [ANN, EVE, BOB] }, { users: [BOB] }, { users: [EVE, BOB] }],
    [{ users: [ANN] }, { users: [admin, BOB] }, { users: [admin] }],
  ];
  for (const [mine, theirs, both] of cases) {
    deepStrictEqual(merge(mine, theirs), { value: { ...OPENED, ...both }, conflicts: [] });
  }
});

Deno.test("mergeEdits() names the values that both have changed", () => {
  const cases: [mine: ValueMap, theirs: ValueMap, conflict: string][] = [
    [{ port: "81" }, { port: null }, "port"],
    [{ db: { host: "c", user: "b" } }, { db: { host: "d", user: "b" } }, "db.host"],
    [{ ports: ["1", "2"] }, { ports: ["1", "3"] }, "ports"],
    [{ users: [ANN] }, { users: [ANN, { ...BOB, role: "admin" }] }, "users[]"],
    [{ users: [BOB, ANN] }, { users: [ANN, BOB, EVE] }, "users"],
  ];
  for (const [mine, theirs, path] of cases) deepStrictEqual(merge(mine, theirs).conflicts, [path]);
});
