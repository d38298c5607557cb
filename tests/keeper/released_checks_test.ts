// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Opens what 0.7.0 has stored with and without a Keeper, and finishes its saved check and open work. @module */

import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { parse } from "yaml";
import { runProgram } from "../../lab/services/daemon.ts";
import { listMissingPrograms } from "../../lab/services/services.ts";
import { recordingTest } from "../../lib/base/testing_recordings.ts";
import { parseSoulConfig } from "../../soulstack/soul/daemon/config.ts";
import { onboard } from "../../soulstack/soul/daemon/onboard.ts";
import { runProgram as runForResult } from "../../soulstack/soul/host/programs.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { NEEDS_ANSIBLE } from "../soul/role_site.ts";
import { HAS_PRIVATE_SRV, withSrv } from "../support/private_srv.ts";
import { BATUTA } from "../support/program.ts";
import { dumpRows, soulDocument, succeeds, untilOnline } from "./agents.ts";
import { useGitSettings } from "./git_settings.ts";
import { startStack } from "./harness.ts";
import { assertSameReply } from "./old_database.ts";
import { column } from "./operator.ts";
import { startProcess } from "./processes.ts";
import { openRelease } from "./recorded_release.ts";

const RECORDING = "data/released/60fb3922/keeper";
const SIDS = ["web1.lab.test", "web2.lab.test"] as const;
const NAMES = ["clean", "planned", "role"];
const CHECK = "01MBV6M9ZAFYK6XD8QDZMZZWJ9";
const MISSING = [
  ...NEEDS_ANSIBLE.ignore ? ["ansible-core"] : [],
  ...HAS_PRIVATE_SRV ? [] : ["root and unshare"],
];

/** The recorded replies, each with its operation and input. */
const REPLIES: readonly (readonly [file: string, operation: string, input?: object])[] = [
  ["audit-list", "audit.read"],
  ["souls-list", "soul.list"],
  ["schedule-list", "cadence.list"],
  ["settings-get", "settings.get"],
  ["incarnation-history-clean", "incarnation.history", { name: "clean" }],
  ["journal-list-destiny-site", "push.journal", { destiny: "site" }],
  ["journal-list-incarnation-role", "incarnation.journal", { name: "role" }],
  ...["incarnation", "operator", "push", "role", "run", "service"].map((kind) =>
    [`${kind}-list`, `${kind}.list`] as const
  ),
  ...NAMES.map((name) => [`incarnation-get-${name}`, "incarnation.get", { name }] as const),
];

recordingTest(
  "the Keeper's database of 0.7.0 opens whole, and its work runs once",
  RECORDING,
  async (recording, t) => {
    const missing = [...listMissingPrograms(), ...MISSING].join(", ");
    if (missing) return void await t.step({ name: `needs ${missing}`, ignore: true, fn() {} });
    await using stack = await startStack();
    const { folder } = stack;
    useGitSettings(stack)(`[url "${folder}/git/"]\ninsteadOf = /srv/keeper-lab/\n`);
    const { sql, admin, fleet } = await openRelease(stack, recording);
    const expected = (file: string) => parse(recording.read(`expected/${file}.yaml`));

    await t.step("the API returns what the release returned", async () => {
      for (const [file, operation, input = {}] of REPLIES) {
        await assertSameReply(admin, operation, input, expected(file));
      }
      for (const name of NAMES) {
        const { last_run: apply_id } = await admin("incarnation.get", { name });
        const { items } = expected(`incarnation-tasks-${name}`);
        await assertSameReply(admin, "run.tasks", { name, apply_id }, { items });
      }
    });

    await t.step("the saved check and the journal run what is due", async () => {
      for (const name of ["app", "site"]) {
        const bundle = recording.url(`${name}.bundle`).pathname;
        await runProgram("git", ["clone", "-q", "--bare", bundle, `${folder}/git/${name}`]);
      }
      await runProgram("tar", ["-xzf", recording.url("hosts.tar.gz").pathname, "-C", folder]);
      for (const sid of SIDS) {
        const config = JSON.parse(soulDocument(stack, sid, [fleet.ports]));
        config.paths.modules = `${folder}/${sid}/var/lib/soul-stack/plugins`;
        const [document, file] = [JSON.stringify(config), `${folder}/${sid}.yml`];
        const { bootstrap_token } = await admin("soul.issue-token", { sid });
        await onboard(parseSoulConfig(document), sid, bootstrap_token);
        Deno.writeTextFileSync(file, document);
        startProcess(
          stack,
          withSrv(`${folder}/${sid}/srv`, [...BATUTA, "soul", "run", "--config", file]),
        );
      }
      await untilOnline(fleet, ...SIDS);
      const read = (path: string, sid: string) =>
        Deno.readTextFileSync(`${folder}/${sid}/srv/${path}`).trim();
      const run = async (operation: string, request: object) =>
        await succeeds({ sql }, (await admin(operation, { ...request })).apply_id);
      await run("run.apply", { name: "planned", apply_id: CHECK });
      await assert.rejects(run("run.apply", { name: "planned", apply_id: CHECK }), /check again/);
      await run("incarnation.run", { name: "clean", scenario: "converge" });
      await run("incarnation.rerun-last", { name: "role", reason: "repaired" });
      const input = { root: "/srv/push", release: "v2" };
      await run("push.apply", { destiny: "site@v1", inventory: [SIDS[1]], input });

      const logs = NAMES.map((name) => SIDS.map((sid) => read(`${name}/log`, sid)).join());
      assert.deepEqual(
        [...logs, read("push/log", SIDS[1])].map((log) => log.replaceAll(".lab.test", "")),
        [
          ",",
          "web1.reload,web2.reload",
          ",web2.publish",
          "web2.publish",
        ],
      );
      assert.deepEqual(NAMES.map((name) => read(`${name}/password`, SIDS[0])), [
        "example-4711",
        "example-4712",
        "example-4711",
      ]);
      assert.equal((await sql`select from pending_tasks`).count, 0);
      assert.deepEqual(await column(admin("incarnation.list"), "status"), [
        "ready",
        "ready",
        "ready",
      ]);
      assert.deepEqual(await column(admin("incarnation.list"), "state"), [
        { release: "v1" },
        { release: "v2" },
        { release: "v2" },
      ]);
      assert.doesNotMatch(await dumpRows({ ...stack, sql }), /example-\d{4}/);
    });
  },
);

recordingTest(
  "the state files of 0.7.0 open, and their work runs once",
  `${RECORDING}/without-keeper`,
  async (recording, t) => {
    const missing = MISSING.join(", ");
    if (missing) return void await t.step({ name: `needs ${missing}`, ignore: true, fn() {} });
    using folder = openFolder();
    const cwd = "/srv/without-keeper";
    cpSync(fileURLToPath(recording.url(".")), folder.at(`.${cwd}`), { recursive: true });
    const read = (path: string) => Deno.readTextFileSync(folder.at(`.${cwd}/${path}`));
    const apply = async (expected: number, words: string) => {
      const command = [...BATUTA, ..."soulctl apply app".split(" "), ...words.split(" ")];
      const env = { ...Deno.env.toObject(), SOUL_PLUGIN_CACHE: folder.at("cache") };
      const { code, stdout, stderr } = await runForResult(withSrv(folder.at("srv"), command, cwd), {
        env,
      });
      assert.equal(code, expected, stdout + stderr);
    };
    const configure = `configure -I hosts.ini -i release=v2 -i root=${cwd}/root --state state.json`;
    await apply(3, `${configure} --check`);
    await apply(0, `${configure} --batch-size 1`);
    await apply(0, "converge -I hosts.ini -i release=v2 --state role.json");
    assert.deepEqual([read("root/log"), read("root-role/log")], [
      "web2.reload\n",
      "web1.publish\nweb2.publish\n",
    ]);
    for (const file of ["state.json", "role.json"]) {
      const { journal, state } = JSON.parse(read(file));
      assert.deepEqual([journal, state], [undefined, { release: "v2" }]);
    }
  },
);
