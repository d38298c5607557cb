// SPDX-License-Identifier: AGPL-3.0-or-later

/** Upgrades a Keeper of 0.6.0 that applies Ansible roles. @module */

import assert from "node:assert/strict";
import { runProgram } from "../../lab/services/daemon.ts";
import { listMissingPrograms } from "../../lab/services/services.ts";
import { recordingTest } from "../../lib/base/testing_recordings.ts";
import { openTokens } from "../../soulstack/keeper/access/tokens.ts";
import { parseKeeperConfig } from "../../soulstack/keeper/config/config.ts";
import { openDatabase } from "../../soulstack/keeper/store/database.ts";
import { NEEDS_ANSIBLE } from "../soul/role_site.ts";
import { succeeds, until } from "./agents.ts";
import { startStack } from "./harness.ts";
import { byRest, type Reply } from "./operator.ts";
import { openRelease, reconnect, restoreRelease, sourcesOf } from "./recorded_release.ts";

const RECORDING = "data/released/8d8cb508/keeper";

function scenario(scenario_name: string, target: object = { all: true }) {
  return { kind: "scenario", scenario_name, target };
}

/** In the recording, `converge` and the destiny `site` have applied a role, and `create` has not. */
const RECIPES = {
  "paused-role": scenario("converge", { incarnations: ["clean"] }),
  "paused-push": { kind: "push", destiny: "site@v1", target: { all: true } },
  "paused-unknown": scenario("deploy", { service: "app" }),
  "kept-plain": scenario("create"),
  "kept-dry": { ...scenario("converge"), dry_run: true },
  "kept-command": { kind: "command", module: "core.noop.run", target: { all: true } },
};

recordingTest(
  "an upgrade from 0.6.0 stops the schedules and batch jobs that may apply a role",
  RECORDING,
  async (recording, t) => {
    const missing = listMissingPrograms().join(", ");
    if (missing) return void await t.step({ name: `needs ${missing}`, ignore: true, fn() {} });
    await using stack = await startStack();
    const { postgres } = parseKeeperConfig(stack.document("a"));
    const sql = await openDatabase(await restoreRelease(stack, recording), postgres);
    stack.defer(() => sql.end());
    for (const [name, recipe] of Object.entries(RECIPES)) {
      const stored = sql.json(JSON.parse(JSON.stringify(recipe)));
      await sql`insert into cadences (cadence_id, name, enabled, schedule_kind, interval_seconds,
          time_zone, overlap_policy, recipe, sealed_input, next_run_at, run_as, created_by)
        values (${name}, ${name}, true, 'interval', 60, 'UTC', 'skip', ${stored}, '',
          now() + interval '1 day', 'admin', 'admin')`;
      await sql`insert into voyages (voyage_id, recipe, scope_size, batch_size, status, schedule_at,
          started_by)
        values (${name}, ${stored}, 1, 1, 'scheduled', now() + interval '1 day', 'admin')`;
      await sql`insert into voyage_targets (voyage, position, target_id) values (${name}, 0, 'clean')`;
    }
    const { url, fleet } = await stack.startKeeper("a", { reaper: { enabled: false } });
    const admin = byRest(
      url,
      (await (await openTokens(fleet.config, fleet.vault)).issue("admin")).jwt,
    );
    const listPaused = async () =>
      (await admin("cadence.list")).items.filter((each: Reply) => !each.enabled)
        .map(({ name, last_error }: Reply) => [name, /may apply an Ansible role/.test(last_error)])
        .sort();
    const countAlerting = async () =>
      /^keeper_schedules_skipped (\d+)$/m.exec(await fleet.metrics.metrics())?.[1];
    const paused = ["paused-push", "paused-role", "paused-unknown"];
    assert.deepEqual(await listPaused(), paused.map((name) => [name, true]));
    assert.equal(await countAlerting(), "3");
    await until(
      "the batch jobs have ended",
      async () => (await sql`select from voyages where finished_at is not null`).count === 3,
    );
    const stopped = await sql`select voyage from voyage_targets
      where status = 'cancelled' and message like '%may apply an Ansible role%' order by 1`;
    assert.deepEqual(stopped.map(({ voyage }) => voyage), paused);

    for (const id of paused) {
      const sealed = fleet.seal.closeJson(`${id} input`, {});
      await sql`update cadences set sealed_input = ${sealed} where cadence_id = ${id}`;
    }
    await admin("cadence.enable", { cadence_id: "paused-role" });
    await admin("cadence.disable", { cadence_id: "paused-push" });
    assert.deepEqual(await listPaused(), [["paused-push", false], ["paused-unknown", true]]);
    assert.equal(await countAlerting(), "1");
  },
);

recordingTest(
  "the handlers that a Keeper of 0.6.0 left pending run once, and only for their entry",
  RECORDING,
  async (recording, t) => {
    const missing = [...listMissingPrograms(), ...NEEDS_ANSIBLE.ignore ? ["ansible-core"] : []]
      .join(", ");
    if (missing) return void await t.step({ name: `needs ${missing}`, ignore: true, fn() {} });
    await using stack = await startStack();
    const { sql, admin, fleet } = await openRelease(stack, recording);
    const { folder } = stack;
    const git = await stack.commit("app", await sourcesOf(stack, recording, "app", "v1"), "v1");
    await stack.commit("site", await sourcesOf(stack, recording, "site", "v1"), "v1");
    await admin("service.update", { name: "app", git });
    await admin("settings.update", { default_destiny_source: git.replace(/app$/, "{name}") });
    // Both agents share the folders of /srv. Each file and log line names its host.
    const extract = ["-xzf", recording.url("hosts.tar.gz").pathname, "-C", folder, "--wildcards"];
    await runProgram("tar", [...extract, "--strip-components=3", "*/srv/*"]);
    await runProgram("tar", [...extract, "*/var/*"]);
    for (const sid of ["web1.lab.test", "web2.lab.test"]) await reconnect(stack, admin, fleet, sid);
    const apply = async (operation: string, name: string, request: object) => {
      const input = { root: `${folder}/${name}`, release: name === "clean" ? "v1" : "v2" };
      await succeeds({ sql }, (await admin(operation, { ...request, input })).apply_id);
      return Deno.readTextFileSync(`${folder}/${name}/log`);
    };
    const converge = (name: string) =>
      apply("incarnation.run", name, { name, scenario: "converge" });
    const push = () =>
      apply("push.apply", "push", { destiny: "site@v1", inventory: ["web2.lab.test"] });

    assert.equal(await converge("clean"), "");
    // `rerun-last` would repeat the recorded input, which names a folder in /srv.
    await admin("incarnation.unlock", { name: "role", reason: "repaired" });
    const once = "web2.lab.test.publish\n";
    assert.deepEqual([await converge("role"), await push()], [once, once]);
    assert.equal((await admin("incarnation.journal", { name: "role" })).total, 0);
    assert.equal((await admin("push.journal")).total, 0);
    const handlers = `${folder}/web2.lab.test/var/lib/soul-stack/plugins/ansible-handlers`;
    assert.deepEqual([...Deno.readDirSync(handlers)], []);
  },
);
