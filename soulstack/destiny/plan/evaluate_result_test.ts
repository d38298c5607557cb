// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import type { JsonObject } from "@bufbuild/protobuf";
import { TaskStatus } from "../../../proto/gen/soul/keeper_pb.ts";
import { lint } from "../lint/lint.ts";
import { exec, member, noop, part, type Play, play, scenario, type Texts } from "../testing.ts";

const FAILS = "failed_when: register.self.exit_code != 0";
const OUTPUT = { stdout: "step failed\n", stderr: "old option\n" };
const BOTH = ["stdout: step failed", "stderr: old option"];

function notesOf(task: string, registerData: JsonObject, status = TaskStatus.CHANGED) {
  const vault = { "secret/app/db": { password: "sesame" } };
  return play(scenario([task]), { vault, answer: () => ({ status, registerData }) }).reports[0]
    ?.notes;
}

Deno.test("every kind of failure shows the end of both streams", () => {
  deepStrictEqual(notesOf(exec("x", FAILS), { ...OUTPUT, exit_code: 1 }), BOTH);
  deepStrictEqual(notesOf(exec("x"), OUTPUT, TaskStatus.TIMED_OUT), BOTH);
  deepStrictEqual(notesOf(exec("x"), OUTPUT, TaskStatus.CANCELLED), BOTH);
  const until = "retry: {until: register.self.exit_code == 0}";
  deepStrictEqual(notesOf(exec("x", until), { ...OUTPUT, exit_code: 1 }), BOTH);
  const long = { ...OUTPUT, stdout: "x".repeat(64 << 10), stdout_tail: OUTPUT.stdout };
  deepStrictEqual(notesOf(exec("x", FAILS), { ...long, exit_code: 1 }), BOTH);
});

Deno.test("a failed command that received a secret says why it shows no output", () => {
  const params = "{cmd: x, stdin: 'vault:secret/app/db#password'}";
  deepStrictEqual(
    notesOf(`{module: core.exec.run, params: ${params}, ${FAILS}}`, { ...OUTPUT, exit_code: 1 }),
    ["the output is not shown, because the task received a secret"],
  );
});

Deno.test("an agent that lacks a module or a parameter is reported as too old", () => {
  const messageOf = (code: string, message: string) =>
    play(scenario([exec("x")]), {
      answer: () => ({ status: TaskStatus.FAILED, error: { code, message } }),
    }).reports[0]?.faults?.[0]?.message ?? "";
  match(
    messageOf("exec.unknown_module", "Module is unknown"),
    /too old for core.exec.run: upgrade/,
  );
  match(
    messageOf("exec.invalid_params", 'Parameter "read_only" is unknown: the module takes cmd'),
    /too old for the parameter "read_only" of core.exec.run/,
  );
  match(messageOf("exec.invalid_params", 'Parameter "cmd" is required'), /"cmd" is required/);
});

Deno.test("a loop runs over the host's own result or traits", () => {
  const over = (items: string) => noop("y", `loop: {items: "\${ ${items} }"}`, "v: '${ item }'");
  const { params } = play(
    scenario([
      exec("x", "register: found"),
      over("registers.found[soulprint.self.sid].stdout.split(' ')"),
      over("soulprint.self.traits.pkgs"),
    ]),
    {
      hosts: ["a", "b"].map((sid) => ({ ...member(sid), traits: { pkgs: [`${sid}3`] } })),
      answer: (_, sid) => ({ registerData: { stdout: `${sid}1 ${sid}2` } }),
    },
  );
  deepStrictEqual(params.flatMap((each) => each?.v ?? []), ["a1", "a2", "a3", "b1", "b2", "b3"]);
});

const EXITS_WITH_3: Play = {
  answer: ({ name }) =>
    name === "x" ? { registerData: { stdout: "", stderr: "bad", exit_code: 3 } } : {},
};

function statusOfCommand(tasks: string[], manifest = "", sections = ""): string | undefined {
  const files = scenario(tasks, sections);
  return play({ ...files, "service.yml": `${files["service.yml"]}\n${manifest}` }, EXITS_WITH_3)
    .reports.findLast(({ name }) => name.startsWith("x"))?.status;
}

Deno.test("a non-zero exit code fails the task before the next one is sent", () => {
  const { trace, reports, end } = play(scenario([exec("x"), noop("y")]), EXITS_WITH_3);
  deepStrictEqual([trace, reports[0]?.notes, end.kind], ["a:x", ["bad"], "lock"]);
  match(play(scenario([exec("x", "retry: {count: 2}")]), EXITS_WITH_3).trace, /^a:x \| a:x$/);
  deepStrictEqual(statusOfCommand([exec("x")], "fail_on_exit_code: false"), "failed");
});

Deno.test("a command decides about its exit code only in failed_when and until", () => {
  for (
    const [keys, status] of [
      ["changed_when: false", "failed"],
      ["changed_when: register.self.exit_code == 0", "failed"],
      ["retry: {until: register.self.stdout == ''}", "failed"],
      ["retry: {until: register.self.exit_code == 3}", "ok"],
      ["failed_when: register.self.exit_code > 3", "ok"],
      ["failed_when: false", "ok"],
    ]
  ) deepStrictEqual(statusOfCommand([exec("x", keys)]), status, `${keys}`);
});

Deno.test("reading an exit code does not accept it, and the linter names the command", () => {
  const [probe, loop] = [exec("x", "register: r"), exec("x", "register: r, loop: {items: [1]}")];
  const when = (condition: string) => noop("y", `when: "${condition}"`);
  const tested = when("register.r.exit_code != 0");
  const told = (keys: string) => noop("y", keys, "code: '${ register.r.exit_code }'");
  const warnedLines = (files: Texts) =>
    lint(new Map(Object.entries(files))).findings
      .filter(({ code }) => code === "exit_code_not_accepted").map(({ line }) => line);
  for (
    const tasks of [
      [probe, tested, told("").replace("name: y", "name: z")],
      [probe, when("registers.r[soulprint.self.sid].exit_code != 0")],
      [probe, noop("y", "vars: {v: '${ register.r }'}, when: vars.v.exit_code != 0")],
      [loop, when("register.r.exists(each, each.exit_code != 0)")],
    ]
  ) {
    deepStrictEqual(
      [statusOfCommand(tasks), warnedLines(scenario(tasks))],
      ["failed", [3]],
      tasks.join("\n"),
    );
  }
  for (
    const tasks of [
      [probe, when("register.r.stdout == ''")],
      [loop, when("register.r.exists(each, each.changed)")],
      [probe, told("onfail: [r]")],
      [`{block: [${probe}], always: [${told("")}]}`],
      [exec("x", "register: r, failed_when: register.self.exit_code != 0"), tested],
    ]
  ) {
    deepStrictEqual(
      [statusOfCommand(tasks), warnedLines(scenario(tasks))],
      ["failed", []],
      tasks.join("\n"),
    );
  }
  const stored = "state_changes: [{set: code, value: '${ register.r.exit_code }'}]";
  deepStrictEqual([statusOfCommand([probe], "", stored), warnedLines(scenario([probe], stored))], [
    "failed",
    [3],
  ]);
  const output = exec("x", "output: {code: '${ register.self.exit_code }'}");
  deepStrictEqual(warnedLines(part([output], "output: {code: {type: integer}}")), [1]);
});

Deno.test("a run that an earlier release began keeps its requests and its rules", () => {
  const removals = ["", "allow_remove: true", "allow_remove: false"].map((consent) =>
    `{name: z, module: core.pkg.absent, params: {${consent ? `${consent}, ` : ""}name: a}}`
  );
  const files = {
    ...scenario(["apply: {destiny: part}"]),
    ...part([`{block: [${exec("x")}]}`, ...removals]),
  };
  const { trace, end, params } = play(files, { ...EXITS_WITH_3, hasEarlierRules: true });
  deepStrictEqual([trace, end.kind], ["a:x,z,z,z", "commit"]);
  // A Keeper that takes a run over compares a digest of this text with the stored one.
  deepStrictEqual(
    JSON.stringify(params.slice(1)),
    '[{"name":"a"},{"name":"a"},{"name":"a","allow_remove":false}]',
  );
});

Deno.test("core.debug.print shows values, and neither shows nor sends a secret", () => {
  const task = "{module: core.debug.print, params: {n: '${ [1 + 1] }', s: 'vault:a/b#c'}}";
  const { reports, params } = play(scenario([task]), { vault: { "a/b": { c: "sesame" } } });
  deepStrictEqual(reports[0]?.notes, ["n: [2]", "s: REDACTED"]);
  deepStrictEqual(params, [{ n: [2], s: "REDACTED" }]);
});

Deno.test("a change triggers its handlers although failed_when accepts the failure after it", () => {
  const files = scenario([
    "{module: ansible.builtin.command, params: {}, register: c, failed_when: register.self.rc > 1}",
    noop("restart", "onchanges: [c]"),
  ]);
  const traceOf = (changes: string[]) =>
    play(files, { answer: () => ({ status: TaskStatus.FAILED, registerData: { rc: 1 }, changes }) })
      .trace;
  deepStrictEqual(traceOf(["run"]), "a:ansible.builtin.command | a:restart");
  deepStrictEqual(traceOf([]), "a:ansible.builtin.command");
});
