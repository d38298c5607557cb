// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Times the same tasks with `soulctl apply` and with `ansible-playbook`.
 *
 * Ansible runs at its best: local connection, pipelining, no gathering of facts. Both have to leave
 * the same files, and to change nothing in their second run.
 *
 * @module
 */

import { deepStrictEqual, match } from "node:assert";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { runProgram } from "../support/run_program.ts";
import { writeFiles } from "../support/write_files.ts";
import { median, report, sized } from "./figures.ts";

const ROUNDS = sized(5, 1);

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

export async function timed(work: () => Promise<string>, expected: RegExp): Promise<number> {
  const startMs = performance.now();
  match(await work(), expected);
  return performance.now() - startMs;
}

export async function medianOf(measure: () => Promise<number>): Promise<number> {
  const values = [];
  for (let round = 0; round < ROUNDS; round++) values.push(await measure());
  return median(values);
}

export function contentOf(folder: string): unknown[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" }).sort().map((name) => {
    const { mode, isFile } = Deno.statSync(join(folder, name));
    return [name, mode, isFile && Deno.readTextFileSync(join(folder, name))];
  });
}

/** Each task is in Soul Stack and in Ansible syntax; `@` stands for the target folder. */
export async function measureApply(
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
