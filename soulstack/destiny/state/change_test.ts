// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok } from "node:assert";
import type { ValueMap } from "../../../lib/lang/template/values.ts";
import { exec, MANIFEST, member, orderOf, play, refused, scenario } from "../testing.ts";
import { migrateState } from "./migrate.ts";

const state = { list: [{ n: "a" }, { n: "b" }], map: { a: { v: 1n } } };

function after(changes: string) {
  const files = {
    ...scenario(
      [exec("x", "register: r, where: soulprint.self.sid != 'c'")],
      `state_changes: [${changes}]`,
    ),
    "service.yml": MANIFEST.replace("object", "object, properties: {port: {type: integer}}"),
  };
  return play(files, {
    state,
    hosts: ["a", "b", "c"].map((sid) => member(sid)),
    answer: (_, stdout) => ({ registerData: { stdout } }),
  }).end;
}

Deno.test("changeState() applies each operation to the result of the one before", () => {
  for (
    const [changes, changed] of [
      ["{set: a.b, value: 1}, {set: c, value: '${ state.a.b + 1 }'}", { a: { b: 1n }, c: 2n }],
      ["{add: list, value: {n: a}}, {add: map, key: a, value: 2}, {remove: none, match: true}", {}],
      ["{add: list, value: {n: a, v: 1}, match: elem.n == value.n, on_conflict: replace}", {
        list: [{ n: "a", v: 1n }, { n: "b" }],
      }],
      ["{modify: map, match: key == 'a', patch: {w.x: '${ value.v }'}, expect: one}", {
        map: { a: { v: 1n, w: { x: 1n } } },
      }],
      ["{remove: list, match: elem.n == 'a'}", { list: [{ n: "b" }] }],
      ["{foreach: [p, q], as: k, do: [{add: fresh, key: '${ k }', value: '${ key }'}]}", {
        fresh: { p: "p", q: "q" },
      }],
      [
        "{set: a, value: '${ register.r.stdout }${ soulprint.self.sid }'}, {set: b, value: '${ state.a }'}",
        { a: "bc", b: "bc" },
      ],
    ] as const
  ) deepStrictEqual(after(changes), { kind: "commit", state: { ...state, ...changed } }, changes);
});

Deno.test("changeState() errors reject the run if they need no task result, and otherwise lock it", () => {
  match(refused(() => after("{add: map, key: a, value: 1, on_conflict: error}")), /state_conflict/);
  match(
    refused(() => after("{remove: list, match: true, expect: at_most_one}")),
    /state_expect_failed: 2 entries/,
  );
  match(refused(() => after("{add: map, value: 1}")), /type_mismatch/);
  match(
    refused(() => after("{set: a, value: '${ register.r }'}, {set: port, value: a}")),
    /state_invalid: state.port must be integer/,
  );
  deepStrictEqual(after("{set: port, value: '${ register.r.stdout }'}").kind, "lock");
});

Deno.test("migrateState() applies all migrations, or none", () => {
  const { what } = orderOf({
    ...scenario([]),
    "service.yml": MANIFEST.replace("1", "3"),
    "migrations/001_to_002.yml":
      "{from_version: 1, to_version: 2, transform: [{rename: {from: state.hosts, to: state.old}}]}",
    "migrations/002_to_003.yml":
      "{from_version: 2, to_version: 3, transform: [{foreach: '${ state.old }', as: h, do: [{set: {path: 'state.hosts.${ h }.up', value: true}}]}, {delete: {path: state.old}}]}",
  });
  ok("service" in what);
  const migrate = (value: ValueMap, version: number) =>
    migrateState(what.service, { value, references: [] }, version).value;
  deepStrictEqual(migrate({ hosts: ["a.example"] }, 1), {
    hosts: { "a.example": { up: true } },
  });
  match(
    refused(() => migrate({ hosts: [], old: 1n }, 1)),
    /001_to_002.yml.*migration_failed/,
  );
  match(refused(() => migrate({}, 4)), /migration_failed/);
});
