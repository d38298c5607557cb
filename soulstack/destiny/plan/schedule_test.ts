// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert";
import { TaskStatus } from "../../../proto/gen/soul/keeper_pb.ts";
import { formatFinding } from "../finding.ts";
import { lint } from "../lint/lint.ts";
import { member, noop, type Play, play, refused, scenario } from "../testing.ts";

const hosts = [member("a", "web"), member("b", "web"), member("l", "lb")];
const ROLL = scenario([
  noop("first", "on: [web]"),
  `{on: [web], serial: '\${ input.n }', block: [${
    noop("drain", "delegate_to: lb", "of: '${ soulprint.self.sid }'")
  }, ${noop("update")}], always: [${noop("check")}, ${noop("enable", "delegate_to: lb")}]}`,
], "input: {n: {type: string, default: '1'}}");

function roll(failing: string, options: Play = {}) {
  return play(ROLL, {
    hosts,
    answer: ({ name }) => ({ status: name === failing ? TaskStatus.FAILED : TaskStatus.OK }),
    ...options,
  });
}

Deno.test("a delegated task runs on its delegates, with the values of the current host", () => {
  const { trace, params, requests, reports } = roll("");
  const one = (sid: string) => `l:drain | ${sid}:update | ${sid}:check | l:enable`;
  strictEqual(trace, `a:first b:first | ${one("a")} | ${one("b")}`);
  deepStrictEqual(params.flatMap((each) => each?.of ?? []), ["a", "b"]);
  deepStrictEqual(requests.flatMap(({ sid, passage }) => sid === "l" ? passage : []), [0, 1, 2, 3]);
  strictEqual(reports.find(({ name }) => name === "drain (on l)")?.sid, "a");
  strictEqual(roll("", { omitted: ["a", "l"] }).trace, `b:first | ${one("b")}`);
  match(roll("", { hosts: [...hosts, member("m", "lb")] }).trace, /l:drain . m:drain . a:update/);
  match(refused(() => roll("", { hosts: hosts.slice(0, 2) })), /delegate_unknown.*"lb"/);
});

Deno.test("serial comes from the input, and is checked before the run", () => {
  match(roll("", { input: { n: " 100% " } }).trace, /l:drain . l:drain . a:update b:update/);
  for (const n of ["0", "0%", "1.5", "all"]) {
    match(refused(() => roll("", { input: { n } })), /"serial" must be a number/);
  }
});

Deno.test("always runs on the hosts that began its block, up to its own first failure", () => {
  const after = (failing: string) => {
    const { trace, end } = roll(failing);
    return `${trace.replace("a:first b:first", "")} ${end.kind}`;
  };
  strictEqual(after("first"), " lock");
  strictEqual(after("drain"), " | l:drain | a:check | l:enable lock");
  strictEqual(after("update"), " | l:drain | a:update | a:check | l:enable lock");
  strictEqual(after("check"), " | l:drain | a:update | a:check lock");
});

Deno.test("the linter reports a task that reaches no host, and says what to write", () => {
  const said = (...tasks: string[]) =>
    lint(new Map(Object.entries(scenario(tasks)))).findings.map(formatFinding).join();
  const inBlock = (keys: string) => `{on: [web], block: [${noop("x", keys)}]}`;
  match(said(inBlock("on: [lb]")), /task_reaches_no_host.*delegate_to: lb/);
  strictEqual(said(inBlock("on: [web, eu]")), "");
  match(said(inBlock("register: r"), noop("y", "on: [lb], onchanges: [r]")), /reaches_no_host/);
  match(said(noop("x", "on: lb")), /write \[lb\] or keeper/);
  match(said("{include: main.yml, loop: {items: [1]}}"), /put "loop" on its tasks(?! or)/);
});
