// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Benchmarks the compiled Soul Stack commands: twenty tasks against Ansible, the linter on 1,000
 * files, and plans for 1,000 hosts.
 *
 * Ansible runs at its best: local connection, pipelining, no gathering of facts. Both have to leave
 * the same files, and to change nothing in their second run.
 *
 * @module
 */

import { deepStrictEqual, match, strictEqual } from "node:assert";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { MANIFEST, member, noop, play, scenario } from "../../soulstack/destiny/testing.ts";
import { writeExecutable } from "../support/program.ts";
import { runProgram } from "../support/run_program.ts";
import { writeFiles } from "../support/write_files.ts";
import { median, report, sized } from "./figures.ts";
import { installPeer } from "./keeper_peers.ts";

const ROUNDS = sized(5, 1);

/** Each task in Soul Stack and in Ansible syntax; `@` stands for the target folder. */
const TASKS = [1, 2, 3, 4].flatMap((n) => [
  [
    `core.directory.present, params: {path: "@/${n}", mode: "0750"}`,
    `file: {path: "@/${n}", state: directory, mode: "0750"}`,
  ],
  [
    `core.file.present, params: {path: "@/${n}/file", content: text, mode: "0644"}`,
    `copy: {dest: "@/${n}/file", content: text, mode: "0644"}`,
  ],
  [
    `core.file.rendered, params: {path: "@/${n}/conf", template: templates/a.tmpl, mode: "0644"}`,
    `template: {dest: "@/${n}/conf", src: a.j2, mode: "0644"}`,
  ],
  [
    `core.line.present, params: {path: "@/${n}/list", line: one, create: true, mode: "0644"}`,
    `lineinfile: {path: "@/${n}/list", line: one, create: true, mode: "0644"}`,
  ],
  [
    `core.exec.run, params: {cmd: touch, args: ["@/${n}/made"], creates: "@/${n}/made"}`,
    `command: {argv: [touch, "@/${n}/made"], creates: "@/${n}/made"}`,
  ],
]);

/** The same modules of Ansible on both sides. */
const ADAPTED_TASKS = [1, 2, 3, 4].flatMap((n) => [
  ["file", `{path: "@/${n}", state: directory, mode: "0750"}`],
  ["lineinfile", `{path: "@/${n}/list", line: one, create: true}`],
  ["blockinfile", `{path: "@/${n}/conf", block: two, create: true}`],
  ["command", `{argv: [cp, "@/${n}/list", "@/${n}/copy"], creates: "@/${n}/copy"}`],
  ["replace", `{path: "@/${n}/copy", regexp: one, replace: three}`],
]).map((
  [module, params],
) => [`ansible.builtin.${module}, params: ${params}`, `${module}: ${params}`]);

function sourcesOf(tasks: readonly string[][]): Record<string, string> {
  return {
    "twenty/destiny.yml":
      "name: twenty\ninput: {root: {type: string}, port: {type: integer, default: 80}}",
    "twenty/tasks/main.yml": tasks.map(([ours]) => `- {module: ${ours}}\n`).join("").replaceAll(
      "@",
      "${ input.root }",
    ),
    "twenty/templates/a.tmpl": "port = {{ .input.port }}\n",
    "play.yml": `- hosts: all\n  gather_facts: false\n  vars: {number: 80}\n  tasks:\n${
      tasks.map(([, theirs]) => `  - ${theirs}\n`).join("").replaceAll("@", "{{ root }}")
    }`,
    "a.j2": "port = {{ number }}\n",
  };
}

async function timed(work: () => Promise<string>, expected: RegExp): Promise<number> {
  const startMs = performance.now();
  match(await work(), expected);
  return performance.now() - startMs;
}

async function medianOf(measure: () => Promise<number>): Promise<number> {
  const values = [];
  for (let round = 0; round < ROUNDS; round++) values.push(await measure());
  return median(values);
}

function contentOf(folder: string): unknown[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" }).sort().map((name) => {
    const { mode, isFile } = Deno.statSync(join(folder, name));
    return [name, mode, isFile && Deno.readTextFileSync(join(folder, name))];
  });
}

async function measureApply(
  program: string,
  ansible: string,
  cwd: string,
  [what, tasks]: [string, string[][]],
): Promise<void> {
  writeFiles(cwd, sourcesOf(tasks));
  const env = {
    PATH: `${ansible}:${Deno.env.get("PATH")}`,
    LC_ALL: "C.UTF-8",
    ANSIBLE_PIPELINING: "1",
    ANSIBLE_HOME: `${cwd}/ansible`,
    ANSIBLE_REMOTE_TMP: `${cwd}/ansible/remote`,
    ANSIBLE_PYTHON_INTERPRETER: `${ansible}/python`,
  };
  const theirs = Deno.makeTempDirSync({ dir: cwd });
  const args = ["-i", "localhost,", "-c", "local", "-e", `root=${theirs}`, "play.yml"];
  await runProgram(`${ansible}/ansible-playbook`, [...args, "--syntax-check"], { cwd, env });
  let ours = "";
  for (const [which, changes] of [["first", 20], ["second", 0]] as const) {
    const value = await medianOf(() => {
      if (which === "first") ours = Deno.makeTempDirSync({ dir: cwd });
      return timed(
        () =>
          runProgram(program, ["soulctl", "apply", "twenty", "-i", `root=${ours}`], { cwd, env }),
        new RegExp(`^${changes} changed`, "m"),
      );
    });
    const peerValue = await timed(
      () => runProgram(`${ansible}/ansible-playbook`, args, { cwd, env }),
      new RegExp(`changed=${changes} `),
    );
    deepStrictEqual(contentOf(ours), contentOf(theirs));
    report(`twenty ${what} on this host, ${which} run`, value, "ms", {
      peer: "Ansible 2.19",
      peerValue,
    });
  }
}

/** Lints 20 services of 50 files. All conditions and schemas differ, because they are cached. */
async function measureLint(program: string, cwd: string): Promise<void> {
  for (let service = 0; service < 20; service++) {
    const folder = `${cwd}/many/${service}`;
    writeFiles(folder, {
      "service.yml": MANIFEST.replace(
        "object",
        `object, properties: {f${service}: {type: string}}`,
      ),
      "essence/_default.yaml": "port: 80",
    });
    for (let n = service * 16; n < (service + 1) * 16; n++) {
      const tasks = (name: string) =>
        TASKS.slice(0, 5).map(([ours], index) =>
          `- {module: ${ours}${
            index === 0 ? `, when: "input.port > ${n} && input.root != '${name}'"` : ""
          }}\n`
        ).join("").replaceAll("@", "${ input.root }");
      writeFiles(`${folder}/scenario/s${n}`, {
        "main.yml":
          `name: s${n}\ninput: {root: {type: string}, port: {type: integer, min: 1}}\ntasks:\n${
            tasks("main")
          }- include: more.yml`,
        "more.yml": tasks("more"),
        "templates/a.tmpl": `port_${n} = {{ .input.port | quote }}\n`.repeat(10),
      });
    }
  }
  const value = await medianOf(() =>
    timed(() => runProgram(program, ["soul-lint", "many"], { cwd }), /^$/)
  );
  report("linting 1,000 files with 3,200 tasks", value, "ms");
}

function measurePlanning(): void {
  const hosts = Array.from({ length: 1000 }, (_, n) => member(`host-${n}.example.org`));
  const files = scenario(TASKS.map((_, n) => noop(`t${n}`, "", "a: '${ soulprint.self.sid }'")));
  const startMs = performance.now();
  strictEqual(play(files, { hosts }).reports.length, 20_000);
  report("rendering and judging twenty tasks for 1,000 hosts", performance.now() - startMs, "ms");
}

const folder = await Deno.makeTempDir();
try {
  const program = join(folder, "batuta");
  const [ansible] = await Promise.all([
    installPeer("ansible"),
    writeExecutable(program),
  ]);
  await measureApply(program, ansible, folder, ["tasks", TASKS]);
  await measureApply(program, ansible, folder, ["Ansible modules", ADAPTED_TASKS]);
  await measureLint(program, folder);
  measurePlanning();
} finally {
  await Deno.remove(folder, { recursive: true });
}
