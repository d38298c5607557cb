// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert";
import { exec, member, play, refused, scenario } from "../testing.ts";

const task = (module: string, params: string, keys = "") =>
  `{module: core.${module}, params: {${params}}, ${keys}}`;
const file = (path: string, text: string, keys = "") =>
  task("file.present", `path: ${path}, content: "${text}"`, keys);
const block = (text: string, keys = "", params = "") =>
  task("block.present", `path: /etc/hosts, block: "${text}", ${params}`, keys);
const purge = (files: string, keys = "") =>
  task("directory.present", `path: /etc/app/, purge: true, files: {${files}}`, keys);

function sshKeys(names: readonly string[], isExclusive = true, keys = ""): string {
  const lines = names.map((name) =>
    `"ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI${"A".repeat(42)}${name}"`
  );
  return task(
    "user.present",
    `name: ops, ssh_keys: [${lines}], ssh_keys_exclusive: ${isExclusive}`,
    keys,
  );
}

const WORK = exec("work", "register: work");
const LOOP = "loop: {items: [a, b]}";
const SID = "${ soulprint.self.sid }";

function refusalOf(tasks: readonly string[]): string {
  return refused(() => play(scenario(tasks), { hosts: [member("a", "web"), member("b", "db")] }));
}

Deno.test("tasks that undo each other are refused before the run, once for all hosts", () => {
  for (
    const tasks of [
      [sshKeys(["${ item }"], true, LOOP)],
      [sshKeys(["a", "b"]), WORK, sshKeys(["a", "c"])],
      [sshKeys(["a"], false), sshKeys(["b"])],
      [sshKeys(["a"]), sshKeys(["b"], false)],
      [block("one"), WORK, block("two")],
      [block("one"), WORK, block("${ register.work.stdout }")],
      [block(SID, "delegate_to: db")],
      [block("${ item }", LOOP, "marker: '# {mark}'")],
      [`{module: ansible.builtin.blockinfile, ${LOOP}, params: {path: /a, block: "\${ item }"}}`],
      [purge("a: ''"), WORK, file("/etc/app/more/b", "")],
      [file("/etc//app/a", "other"), purge("a: ''")],
      [purge("", "register: purged"), file("/etc/app/b", "")],
      [purge("a: ''"), purge("b: ''")],
      [file("/a", "one"), file("/a", "two")],
      [task("cron.present", "name: job, schedule: '@daily', command: '${ item }'", LOOP)],
    ]
  ) match(refusalOf(tasks), /^.* owner_conflict: .* on [ab], .*$/, tasks.join("\n"));
});

Deno.test("tasks may agree, act on other hosts, and change a thing in stages", () => {
  for (
    const tasks of [
      [sshKeys(["${ item }"], false, LOOP), sshKeys(["b", "a"]), sshKeys(["a"], false)],
      [sshKeys(["a", "b"]), WORK, sshKeys(["b"])],
      [block("one"), block("one")],
      [block("one", "on: [web]"), block("two", "on: [db]")],
      [block("one", "when: 'false'"), block("two")],
      [
        WORK,
        block("one", "when: register.work.changed"),
        block("two", "when: '!register.work.changed'"),
      ],
      [block("${ item }", LOOP, "marker: '# {mark} ${ item }'")],
      [block("one"), task("block.absent", "path: /etc/hosts"), block("two")],
      [`{block: [${block("paused")}], always: [${block("running")}]}`],
      [`{serial: 1, block: [${block(SID, "delegate_to: db")}, ${WORK}]}`],
      [file("/a", "maintenance"), WORK, file("/a", "open")],
      [file("/a", "one"), task("file.present", "path: /a, mode: '0600'")],
      [purge("a/b: ''"), task("directory.present", "path: /etc/app/a"), file("/etc/app2", "")],
      [purge("a: ''"), file("/etc/app/b", ""), WORK, task("file.absent", "path: /etc/app/b")],
      [purge(""), file("/etc/app/b", "")],
    ]
  ) strictEqual(refusalOf(tasks), "", tasks.join("\n"));
});
