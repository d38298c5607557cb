// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Fuzzing helpers: a service that uses every language feature, and random corruptions of its files.
 *
 * @module
 */

import { ok } from "node:assert";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { TaskStatus } from "../../proto/gen/soul/keeper_pb.ts";
import { lint } from "./lint/lint.ts";
import { Secrets } from "./secrets.ts";
import { migrateState } from "./state/migrate.ts";
import {
  exec,
  MANIFEST,
  member,
  noop,
  part,
  playOrder,
  refused,
  scenario,
  type Texts,
} from "./testing.ts";

export const FULL_SERVICE: Texts = {
  ...scenario(
    [
      exec(
        "a",
        "register: r, on: [db], timeout: 5s, retry: {count: 2, until: register.self.changed}",
      ),
      "serial: 50%\n  where: register.r.changed\n  block:\n    - include: more.yml",
      "register: p\n  apply:\n    destiny: part\n    input:\n      n: ${ default(essence.n, 1) * 2 }",
      "assert:\n    that:\n      - size(soulprint.hosts.where(\"sid.glob('*')\")) > 0",
    ],
    `extends: covenant
state_changes:
  - {foreach: "\${ input.users }", as: u, do: [{add: users, key: "\${ u.name }", value: {a: 1}}]}
  - {modify: users, match: key != '', patch: {b.c: "\${ register.p.sum }"}, expect: one}`,
  ),
  ...part([
    "{module: core.file.rendered, params: {path: /a, template: templates/a.tmpl, vars: {l: [1, 2]}}, output: {sum: x}}",
  ], "input:\n  n: {type: number, min: 0}\noutput:\n  sum: {type: string}"),
  "service.yml": `${MANIFEST.replace("1", "2")}destiny:\n  - name: part\n    ref: v1`,
  "part/templates/a.tmpl":
    '{{- range $i, $v := .vars.l }}{{ printf "%d=%v" $i $v | quote }}{{ end }}\n{{ toYaml .input }}',
  "covenant.yml":
    "input:\n  users:\n    type: array\n    items: {$type: User}\n    default: [{name: a}]\ncompute:\n  c: \"${ merge({'a': 1}, {}) }\"\nvalidate:\n  - that: size(input.users) > 0",
  "types.yml":
    "types:\n  User:\n    type: object\n    required: [name]\n    properties:\n      name: {type: string, pattern: '[a-z]+'}",
  "scenario/more.yml": `- ${
    noop(
      "b",
      "onchanges: [r], loop: {items: '${ compute.c }', index_as: k}",
      "a: '${ k }${ vars.a }'",
    )
  }`,
  "scenario/go/vars.yml": "a: ${ vars.b }\nb: vault:s/p#f",
  "essence/_stack.yaml":
    "stack:\n  - file: ${ host.sid }.yaml\n    optional: true\n  - inline: {n: 2}",
  "migrations/001_to_002.yml":
    "from_version: 1\nto_version: 2\ntransform:\n  - set: {path: state.a, value: 1}\n  - move: {from: state.a, to: state.b.c}",
};

const PIECES = [
  ..."{}[]()'\"\\:,-#&*!|>%.\n\t \0\ud800",
  ..."${ {{ }} null true [] {} '' 0 -1 1.5 .nan 1e999 99999999999999999999 __proto__ constructor toString --- <<: *a &a .. vault:"
    .split(" "),
  ...new Set(Object.values(FULL_SERVICE).join(" ").match(/\w+/g)),
];

function damage(text: string, below: (count: number) => number): string {
  const [at, piece] = [below(text.length), PIECES[below(PIECES.length)] ?? ""];
  const replace = (pattern: RegExp, change: (found: string) => string) =>
    text.slice(0, at) + text.slice(at).replace(pattern, change);
  return [
    () => text.slice(0, at),
    () => text.slice(0, at) + piece + text.slice(at + below(4)),
    () => replace(/(?<=\W)\w+/, () => piece),
    () => replace(/(?<=: )[^,{}[\n]+/, () => piece),
    () => replace(/\{[^{}]*\}|\[[^[\]]*\]/, () => piece),
    () => replace(/\n.*/, (line) => line.repeat(below(2) * 2)),
  ][below(6)]?.() ?? text;
}

/** Lints a service and runs it if it has no errors. Throws only for a bug in the implementation. */
export function lintAndRun(files: Texts): "linted" | "refused" | "ran" {
  const { findings, services } = lint(new Map(Object.entries(files)));
  for (const { file, line, column } of findings) {
    ok(file in files && line >= 1 && column >= 1, `${file}:${line}:${column}`);
  }
  if (findings.some(({ severity }) => severity === "error")) return "linted";
  const service = services.get(".");
  const scenario = service?.scenarios.get("go");
  ok(service && scenario);
  const said = refused(() =>
    playOrder({
      what: {
        service,
        scenario,
        state: migrateState(service, { value: {}, references: [] }, 1).value,
        incarnation: { name: "one", ref: "v1", spec: {} },
      },
      input: {},
      hosts: [member("a", "db"), member("b")],
      secrets: new Secrets(() => ({ f: "secret" })),
      nowMs: 0,
      isDry: false,
    }, { answer: () => ({ status: TaskStatus.CHANGED }) })
  );
  return said === "" ? "ran" : "refused";
}

/** Lints and runs corrupted copies of the service, and counts the outcomes. */
export function tryDamaged(
  count: number,
  seed: number,
): Record<ReturnType<typeof lintAndRun>, number> {
  const random = seededRandom(seed);
  const below = (limit: number) => Math.floor(random() * limit);
  const lots = Object.entries(FULL_SERVICE).flatMap((entry) =>
    Array.from({ length: entry[1].length / 20 }, () => entry)
  );
  const outcomes = { linted: 0, refused: 0, ran: 0 };
  for (let round = 0; round < count; round++) {
    const [file = "", whole = ""] = lots[below(lots.length)] ?? [];
    let text = whole;
    while (text === whole || below(4) === 0) text = damage(text, below);
    try {
      outcomes[lintAndRun({ ...FULL_SERVICE, [file]: text })]++;
    } catch (cause) {
      throw new Error(`BATUTA_SEED=${seed}, ${file}:\n${text}`, { cause });
    }
  }
  return outcomes;
}
