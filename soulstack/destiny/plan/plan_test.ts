// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert";
import { TaskStatus } from "../../../proto/gen/soul/keeper_pb.ts";
import { lint } from "../lint/lint.ts";
import {
  exec,
  MANIFEST,
  member,
  noop,
  part,
  play,
  refused,
  scenario,
  type Texts,
} from "../testing.ts";

const INPUT = "input: {x: {type: string}}";

function codesIn(files: Texts): string[] {
  return lint(new Map(Object.entries(files))).findings.map(({ code }) => code);
}

/** Returns the secret that the first task receives, or the code of the refusal. */
function secretFor(files: Texts, x: string): unknown {
  const paths = [
    "app/users/ann",
    "app/users/ann/old",
    "app/one/db",
    "app/two/db",
    "other/db",
    "keeper/key",
  ];
  const vault = Object.fromEntries(paths.map((path) => [`secret/${path}`, { p: path }]));
  let secret: unknown;
  const refusal = refused(() => secret = play(files, { vault, input: { x } }).params[0]?.["a"]);
  return secret ?? /error (\w+)/.exec(refusal)?.[1];
}

function reading(expression: string): Texts {
  return scenario([noop("t", "", `a: "\${ ${expression} }"`)], INPUT);
}

Deno.test("after a fixed prefix, the input gives vault() one path segment", () => {
  const path = (name: string) => `vault('secret/app/users/' + ${name} + '#p')`;
  for (const text of [path("input.x"), `[[input.x]].map(l, l.map(n, ${path("n")}))[0][0]`]) {
    deepStrictEqual(codesIn(reading(text)), []);
    strictEqual(secretFor(reading(text), "ann"), "app/users/ann");
    for (const x of ["ann/old", "..", "../one/db", "ann#q", "a%2fb"]) {
      strictEqual(secretFor(reading(text), x), "vault_ref_not_allowed", x);
    }
  }
});

Deno.test("a whole vault() path from the input stays within the vault_scope", () => {
  const scoped = (scope: string) => ({
    ...reading("vault(input.x)"),
    "service.yml": `${MANIFEST}vault_scope: ["${scope}"]`,
  });
  const applied = (sections: string) => ({
    ...scenario(["apply: {destiny: part, input: {x: '${ input.x }'}}"], INPUT),
    ...part([noop("t", "", "a: '${ vault(input.x) }'")], `${INPUT}\n${sections}`),
  });
  const cases = [
    [reading("vault(input.x)"), "app/one/db", [
      "other/db",
      "app/../other/db",
      "app/two/db",
      "services/app/two/db",
      "app/one2/db",
    ]],
    [scoped("secret/app/*"), "app/two/db", ["other/db"]],
    [scoped("secret/app/{incarnation}/*"), "app/one/db", ["app/users/ann"]],
    [scoped("secret/*"), "other/db", ["keeper/key"]],
    [applied(""), "app/one/db", ["part/db"]],
    [applied("vault_scope: [secret/other/db]"), "other/db", ["other/db2"]],
  ] as const;
  for (const [files, allowed, others] of cases) {
    strictEqual(secretFor(files, `secret/${allowed}#p`), allowed);
    for (const path of others) {
      strictEqual(secretFor(files, `secret/${path}#p`), "vault_ref_not_allowed", path);
    }
  }
  strictEqual(
    secretFor(reading("vault('secret/' + input.x)"), "other/db#p"),
    "vault_ref_not_allowed",
  );
  deepStrictEqual(codesIn(scoped("secret/*")), []);
});

Deno.test("the input cannot choose another incarnation after a fixed prefix", () => {
  const files = reading("vault('secret/app/' + input.x + '/db#p')");
  strictEqual(secretFor(files, "one"), "app/one/db");
  strictEqual(secretFor(files, "two"), "vault_ref_not_allowed");
  strictEqual(
    secretFor(reading("vault('secret/app/t' + input.x + '/db#p')"), "wo"),
    "vault_ref_not_allowed",
  );
  strictEqual(secretFor(reading("vault('secret/app/two/db#' + input.x)"), "p"), "app/two/db");
  const widened = { ...files, "service.yml": `${MANIFEST}vault_scope: [secret/app/*]` };
  strictEqual(secretFor(widened, "two"), "app/two/db");
});

Deno.test("the linter lists what has changed its meaning only on request", () => {
  const files = scenario([
    exec("backup"),
    exec("judged", "failed_when: false"),
    "{module: core.pkg.absent, params: {name: a}}",
    "{block: [{module: core.service.restarted, params: {name: a}}]}",
    noop("t", "", "a: '${ vault(input.x) }'"),
  ], INPUT);
  const { findings, listChanges } = lint(new Map(Object.entries(files)));
  deepStrictEqual([findings, listChanges().map(({ line }) => line)], [[], [3, 5, 6, 7]]);
  const lenient = `${MANIFEST}fail_on_exit_code: false\nprotect_dependents: true`;
  deepStrictEqual(codesIn({ ...files, "service.yml": lenient }), ["key_without_effect"]);
});

Deno.test("require makes a task wait for all hosts", () => {
  const traceWith = (keys: string) =>
    play(
      scenario([noop("x", "register: x"), `{block: [${noop("y")}, ${noop("z")}], ${keys}}`]),
      { hosts: [member("a"), member("b")] },
    ).trace;
  strictEqual(traceWith(""), "a:x,y,z b:x,y,z");
  strictEqual(traceWith("require: [x]"), "a:x b:x | a:y,z b:y,z");
  strictEqual(traceWith("require: all"), "a:x b:x | a:y,z b:y,z");
  deepStrictEqual(codesIn(scenario([noop("t", "require: [x]")])), ["unknown_register_reference"]);
});

Deno.test("incarnation.state is the state at the start of the run", () => {
  const changes =
    "state_changes: [{set: n, value: 2}, {set: m, value: '${ incarnation.state.n }'}]";
  deepStrictEqual(play(scenario([], changes), { state: { n: 1n } }).end, {
    kind: "commit",
    state: { n: 2n, m: 1n },
  });
});

Deno.test("has() guards an input and the registers that only another scenario has", () => {
  const filesWith = (value: string) => ({
    ...scenario([], "extends: covenant"),
    "covenant.yml": `state_changes: [{set: id, value: "\${ ${value} }"}]`,
    "scenario/with-x/main.yml": `name: with-x\n${INPUT}\ntasks: []`,
  });
  const guarded = filesWith("has(input.x) ? register.made.id + input.x : 'none'");
  deepStrictEqual(play(guarded).end, { kind: "commit", state: { id: "none" } });
  deepStrictEqual(codesIn(filesWith("has(input.y)")), ["unknown_name"]);
  deepStrictEqual(codesIn(filesWith("input.x")), ["unknown_name"]);
});

Deno.test("hints for other tools are accepted, and keys without effect get a warning", () => {
  deepStrictEqual(
    codesIn({
      ...scenario([], "form: {sections: []}\ninput: {x: {type: string, x-max: 1}}"),
      "service.yml": `${MANIFEST}revealable_secrets: []\ncertificate_rotation: {enable: true}`,
    }),
    Array(3).fill("key_without_effect"),
  );
});

Deno.test("a template reads the values of vars.yml that it names", () => {
  const { params } = play({
    ...scenario([
      "{module: core.file.rendered, params: {path: /a, template: a.tmpl, vars: {port: 81}}}",
    ], INPUT),
    "scenario/go/vars.yml": "{port: 80, host: h, user: u, unused: '${ input.x }'}",
    "a.tmpl": '{{ index .vars "user" }}@{{ with 1 }}{{ $.vars.host }}{{ end }}:{{ .vars.port }}',
  });
  strictEqual(params[0]?.["content"], "u@h:81");
});

Deno.test("a scenario can pass an empty string for a required property, but not as a field", () => {
  const filesWith = (input: string) => ({
    ...scenario([`apply: {destiny: part, input: ${input}}`]),
    ...part(
      [noop("t", "", "a: '${ input.o.p }'")],
      "input: {s: {type: string, required: true}, o: {type: object, required: [p], properties: {p: {type: string}}}}",
    ),
  });
  deepStrictEqual(play(filesWith(`{s: a, o: {p: "\${ '' }"}}`)).params, [{ a: "" }]);
  match(refused(() => play(filesWith(`{s: "\${ '' }"}`))), /\$\.s is required/);
});

Deno.test("a destiny's Keeper task runs once, and refuses a host selection", () => {
  const filesWith = (keys: string) => ({
    ...scenario([`{apply: {destiny: part}, ${keys}}`]),
    ...part([noop("k", "on: keeper")]),
  });
  strictEqual(play(filesWith(""), { hosts: [member("a"), member("b")] }).trace, "(keeper):k");
  match(refused(() => play(filesWith("on: [web]"))), /keeper_target_conflict/);
});

Deno.test("a state that the input breaks is refused before a run that adds hosts", () => {
  const filesWith = (value: string) => ({
    ...scenario(
      ["{module: core.soul.registered, on: keeper, params: {sid: b.example.org, refresh_soulprint: true}}"],
      `${INPUT}\ncompute: {n: '\${ ${value} }'}\nstate_changes: [{set: n, value: '\${ compute.n }'}]`,
    ),
    "service.yml": MANIFEST.replace("object", "object, properties: {n: {minimum: 2}}"),
  });
  match(refused(() => play(filesWith("size(input.x)"), { input: { x: "a" } })), /state_invalid/);
  for (const value of ["size(soulprint.hosts)", "incarnation.host_count"]) {
    strictEqual(play(filesWith(value)).trace, "(keeper):core.soul.registered");
  }
});

Deno.test("an error that failed_when ignores is reported as ignored", () => {
  const files = scenario([noop("a", "failed_when: register.self.changed"), noop("b")]);
  const { reports } = play(files, {
    answer: ({ name }) => name === "a" ? { status: TaskStatus.FAILED } : {},
  });
  deepStrictEqual(reports.map(({ status, isIgnored }) => [status, isIgnored]), [
    ["ok", true],
    ["ok", false],
  ]);
  match(reports[0]?.notes.join() ?? "", /^ignored error: /);
});

Deno.test("messages about a value show its invisible characters", () => {
  const files = scenario([], "input: {x: {type: string, pattern: a}}");
  match(
    refused(() => play(files, { input: { x: "a\u200b\u00a0\r\ufe0f" } })),
    /it is "a\\u200b\\u00a0\\r\\ufe0f"/,
  );
  const [finding] = lint(new Map(Object.entries(scenario([noop("t", "on: [a\u200b]")])))).findings;
  match(finding?.message ?? "", /"a\\u200b" must be/);
});
