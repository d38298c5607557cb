// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Tests what a state file keeps for `converge`: references, and the input of a partial run. @module */

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import { runProgram } from "../../soulstack/soul/host/programs.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { serviceFiles } from "../keeper/agents.ts";
import { freeTcpPort } from "../support/ports.ts";
import { BATUTA } from "../support/program.ts";
import { writeFiles } from "../support/write_files.ts";

const WORD = { type: "string", secret: true, vault_scope: "secret/app/*" };

Deno.test("a state file keeps a reference, and the input of a run that skipped a host", async () => {
  using folder = openFolder();
  const params = {
    path: folder.at("${ soulprint.self.sid }"),
    content: "${ input.release } ${ input.word }",
  };
  writeFiles(
    folder.at("app"),
    serviceFiles({
      converge: {
        create: true,
        input: { release: { type: "string", default: "v1" }, word: { ...WORD, default: "none" } },
        tasks: [{ module: "core.file.present", params }],
      },
      rotate: {
        input: { word: WORD },
        state_changes: [{ set: "word", value: "${ input.word }" }],
        tasks: [{ module: "core.noop.run", params: {} }],
      },
    }),
  );
  writeFiles(folder.at("."), {
    up: "a ansible_connection=local\nb ansible_connection=local\n",
    down: `a ansible_connection=local\nb ansible_host=127.0.0.1 ansible_port=${freeTcpPort()}\n`,
    secrets: "secret/app/db: {word: first}",
  });
  const apply = async (words: string) => {
    const line = `soulctl apply app ${words} --state state.json --secrets secrets`;
    const { code, stdout, stderr } = await runProgram([...BATUTA, ...line.split(" ")], {
      cwd: folder.at("."),
      env: { ...Deno.env.toObject(), XDG_STATE_HOME: folder.at("home") },
    });
    strictEqual(code, 0, stdout + stderr);
    return stdout + stderr;
  };
  const read = (name: string) => Deno.readTextFileSync(folder.at(name));
  await apply("converge -I up");
  await apply("rotate -I up -i word=vault:secret/app/db#word");
  writeFiles(folder.at("."), { secrets: "secret/app/db: {word: second}" });
  match(await apply("converge -I down -i release=v2 --skip-unreachable"), /applied without b/);
  deepStrictEqual([read("a"), read("b")], ["v2 second", "v1 none"]);
  match(await apply("converge -I up -i release=canary --limit a"), /applied without b/);
  doesNotMatch(await apply("converge -I up"), /applied without/);
  deepStrictEqual([read("a"), read("b")], ["v2 second", "v2 second"]);
});
