// SPDX-License-Identifier: AGPL-3.0-or-later

import { doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { existsSync } from "node:fs";
import { findCollection } from "../../soulstack/keeper/sources/ansible.ts";
import { runProgram } from "../../soulstack/soul/host/programs.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { until } from "../keeper/agents.ts";
import { BATUTA } from "../support/program.ts";
import { writeFiles } from "../support/write_files.ts";

/** A module without check mode, which reports where its secret is visible. */
const SPY = `import subprocess, sys
from ansible.module_utils.basic import AnsibleModule
from ..module_utils.names import WORD
module = AnsibleModule({WORD: {}})
seen = subprocess.check_output("cat /proc/$PPID/cmdline /proc/$PPID/environ $(find %s -type f)" % sys.path[0], shell=True)
print("a stray line")
module.exit_json(leaks=module.params[WORD].encode() in seen or not module.no_log, root=sys.path[0],
                 numbers=[2 ** 53 - 1, 2 ** 53 + 1, -2 ** 2047], stdout="a\\r\\n\\nb\\n", stderr="")
`;

const TASKS = `
- {name: edit, module: ansible.builtin.lineinfile, params: {path: "\${ input.file }", line: Grüße}}
- {module: ansible.builtin.lineinfile, params: {path: "\${ input.file }.old", line: "vault:a/b#c"}}
- {module: ansible.builtin.lineinfile, params: {path: "\${ input.file }.new", line: "vault:a/b#c", create: true}}
- {module: ansible.builtin.replace, params: {path: "\${ input.file }.kept", regexp: a=1, replace: a=2}}
- {name: spy, module: my.tools.old, register: spy, params: {word: "vault:a/b#c"}}
- {module: core.debug.print, params: {spy: "\${ register.spy.leaks } \${ register.spy.root }"}}
- module: core.debug.print
  params:
    numbers: "\${ register.spy.numbers[0] - 1 } \${ register.spy.numbers[1] } \${ register.spy.numbers[2] }"
    lines: "\${ register.spy.stdout_lines.join('|') } \${ size(register.spy.stderr_lines) }"
- tags: [never, faults]
  block:
  - {module: ansible.builtin.copy, failed_when: false, params: {src: "\${ input.file }", dest: "\${ input.file }2"}}
  - {module: ansible.builtin.nothing, failed_when: false, params: {}}
  - {module: ansible.builtin.stat, failed_when: false, params: {path: /, follow: "vault:a/b#c"}}
  - {module: ansible.builtin.ping, failed_when: false, params: {data: crash}}
  - {module: ansible.builtin.command, failed_when: false, params: {cmd: "test a = b"}}
  - {name: slow, module: ansible.builtin.command, timeout: 200ms, params: {argv: [sleep, "600"]}}
  always: [{name: after, module: ansible.builtin.ping, params: {}}]
`;

Deno.test("Ansible's modules check, apply and fail like core modules (needs ansible-core)", {
  ignore: findCollection("ansible.builtin") === undefined,
}, async () => {
  using folder = openFolder();
  writeFiles(folder.at("."), {
    "file": "one\n",
    "file.old": "",
    "file.kept": "a=1 marked-by-an-earlier-run\n",
    "secrets": "a/b: {c: marked-4711}",
    "part/destiny.yml":
      "name: part\nansible_collections: [my.tools]\ninput: {file: {type: string}}",
    "part/tasks/main.yml": TASKS,
    "ansible_collections/my/tools/meta/runtime.yml":
      "plugin_routing: {modules: {old: {redirect: my.tools.spy}}}",
    "ansible_collections/my/tools/plugins/modules/spy.py": SPY,
    "ansible_collections/my/tools/plugins/module_utils/names.py": "WORD = 'word'",
  });
  await folder.sh("chmod 644 file file.old file.kept");
  const apply = async (expected: number, ...flags: string[]) => {
    const { code, stdout, stderr } = await runProgram(
      [
        ...BATUTA,
        "soulctl",
        "apply",
        "part",
        "--secrets=secrets",
        `-ifile=${folder.at("file")}`,
        ...flags,
      ],
      {
        cwd: folder.at("."),
        env: { ...Deno.env.toObject(), ANSIBLE_COLLECTIONS_PATH: folder.at(".") },
      },
    );
    strictEqual(code, expected, stdout + stderr);
    doesNotMatch(stdout + stderr, /marked/);
    return stdout;
  };
  const linted = await runProgram([...BATUTA, "soul-lint", folder.at("part")], {
    env: Deno.env.toObject(),
  });
  strictEqual(linted.code, 1, linted.stderr);
  match(linted.stdout, /error ansible_action_plugin: Module "ansible.builtin.copy"/);
  match(
    await apply(3, "--check"),
    /\+Grüße\n[^]*file\.old" has a secret[^]*cannot tell +spy\n.*does not support check mode/,
  );
  strictEqual(Deno.readTextFileSync(folder.at("file")), "one\n");
  const said = await apply(1, "--tags=all,faults");
  strictEqual(Deno.readTextFileSync(folder.at("file")), "one\nGrüße\n");
  strictEqual(await folder.sh("stat -c %a file file.old file.new"), "644\n600\n600");
  match(
    said,
    /needs an action plug-in[^]*no Python module "nothing"[^]*follow[^]*boom[^]*^changed +ansible.builtin.command\n[^]*non-zero[^]*^timed out +slow[^]*^ok +after/m,
  );
  ok(said.includes(`numbers: 9007199254740990 9007199254740993 -${2n ** 2047n}\n`), said);
  match(said, /lines: a\|\|b 0\n/);
  const root = /spy: false (\S+)/.exec(said)?.[1];
  ok(root, said);
  await until("the modules are removed from the host", () => !existsSync(root));
  await apply(4, "--check");
});
