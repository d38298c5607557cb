// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { cpSync, existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { recordingTest } from "../../lib/base/testing_recordings.ts";
import { runProgram } from "../../soulstack/soul/host/programs.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { repetitions } from "../support/full_tier.ts";
import { BATUTA } from "../support/program.ts";
import { writeFiles } from "../support/write_files.ts";

for (
  const [place, state] of repetitions(
    [["home", []], ["state file", ["--state=state.json"]]] as const,
  )
) {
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

const WORK_OF_HOST = ["worker-a", "worker-b", "worker-c", "restart", "resume"];
const JOURNALS = [
  {
    root: "root",
    flag: "--state=state.json",
    place: "--state=state.json",
    work: ["web2.restart", "web2.resume", "web3.restart", "web3.resume"],
  },
  {
    root: "root-private",
    flag: "--name=private",
    place: "--folder=app --name=private",
    work: [
      "web2.publish-blog",
      ...[1, 2, 3].flatMap((n) => WORK_OF_HOST.map((e) => `web${n}.${e}`)),
    ],
  },
];

for (const { root, flag, place, work } of repetitions(JOURNALS)) {
  recordingTest(
    `the work that soulctl 0.5.0 left open with ${flag} is listed, and runs once`,
    "data/released/33d53ab5/keeper/without-keeper",
    async (recording) => {
      using folder = openFolder();
      const cwd = folder.at("copy");
      cpSync(fileURLToPath(recording.url(".")), cwd, { recursive: true });
      const env = { ...Deno.env.toObject(), XDG_STATE_HOME: `${cwd}/state-home` };
      const soulctl = (words: string, ...more: string[]) =>
        runProgram([...BATUTA, "soulctl", ...words.split(" "), ...more], { cwd, env });
      const apply = async (...flags: string[]) =>
        (await soulctl(
          "apply app -I hosts.ini -i release=v2 -i",
          `root=${cwd}/${root}`,
          flag,
          ...flags,
        )).code;
      assert.match((await soulctl(`journal list ${place}`)).stdout, /web2 +onchanges +failed/);
      assert.deepEqual([await apply("--check"), await apply(), await apply("--check")], [3, 0, 0]);
      const log = Deno.readTextFileSync(`${cwd}/${root}/log`).trim().split("\n");
      assert.deepEqual(log.sort(), [...work, "announce"].sort());
    },
  );
}

recordingTest(
  "the handler that 0.6.0 left pending on a host runs once for the entry of its role (needs ansible-core)",
  "data/released/8d8cb508/keeper/without-keeper",
  async (recording) => {
    using folder = openFolder();
    const [cwd, handlers] = [folder.at("copy"), "cache/ansible-handlers/site.json"];
    cpSync(fileURLToPath(recording.url(".")), cwd, { recursive: true });
    writeFiles(cwd, {
      [handlers]: '[{"name":"publish","varsDigest":"ad4aac70afa96cd4da67d5287ef21682"}]',
      "root-role/web1.site": "v2",
      "root-role/web2.site": "v2",
    });
    const words = "soulctl apply app converge -I hosts.ini --state role.json -i release=v2 -i";
    const { code, stdout, stderr } = await runProgram(
      [...BATUTA, ...words.split(" "), `root=${cwd}/root-role`],
      { cwd, env: { ...Deno.env.toObject(), SOUL_PLUGIN_CACHE: `${cwd}/cache` } },
    );
    assert.equal(code, 0, stdout + stderr);
    assert.equal(Deno.readTextFileSync(`${cwd}/root-role/log`), "web1.publish\n");
    assert.deepEqual(JSON.parse(Deno.readTextFileSync(`${cwd}/role.json`)).journal ?? [], []);
    assert.ok(!existsSync(`${cwd}/${handlers}`));
  },
);
