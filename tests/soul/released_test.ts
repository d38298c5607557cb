// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { recordingTest } from "../../lib/base/testing_recordings.ts";
import { runProgram } from "../../soulstack/soul/host/programs.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { BATUTA } from "../support/program.ts";

for (const [place, state] of [["home", []], ["state file", ["--state=state.json"]]] as const) {
  recordingTest(
    `a task that soulctl 0.4.0 left pending with its ${place} runs once`,
    "data/released/e11197b1/keeper/without-keeper",
    async (recording) => {
      using folder = openFolder();
      const cwd = folder.at("copy");
      cpSync(fileURLToPath(recording.url(".")), cwd, { recursive: true });
      const env = {
        ...Deno.env.toObject(),
        XDG_STATE_HOME: `${cwd}/${state[0] ? "empty" : "state-home"}`,
      };
      const apply = async (...flags: string[]) => {
        const words = "soulctl apply app -I hosts.ini -i release=v2 -i".split(" ");
        const { code, stdout } = await runProgram([
          ...BATUTA,
          ...words,
          `root=${cwd}/root`,
          ...state,
          ...flags,
        ], { cwd, env });
        return [code, ...stdout.match(/(?<=changed? +)web. +[A-Z]\w+/g) ?? []];
      };
      assert.deepEqual(await apply("--check"), [3, "web2  Restart"]);
      assert.deepEqual(await apply(), [0, "web2  Restart"]);
      assert.equal(Deno.readTextFileSync(`${cwd}/root/web2.live`), "v2");
      assert.deepEqual(await apply("--check"), [0]);
    },
  );
}
