// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Two operators check, apply, limit and break runs at random, while the branch and Vault move. An
 * applied check must change exactly what it showed, and no reply or row may have a secret.
 *
 * @module
 */

import assert from "node:assert/strict";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { seeds } from "../../lib/base/testing_seed.ts";
import { addHost, dumpRows, ended, succeeds, until } from "./agents.ts";
import {
  contentOf,
  DEFAULTS,
  type Desired,
  drawChange,
  filesOf,
  type Settings,
  SIDS,
} from "./checks_model.ts";
import { type Stack, stackTest } from "./harness.ts";
import { type Ask, byMcp, byRest, type Reply } from "./operator.ts";
import { TIMINGS } from "./site.ts";

const STEPS = 30;

interface Check {
  readonly apply_id: string;
  readonly desired: Desired;
  readonly sids: readonly string[];
  readonly shown: readonly string[];
  isOutdated: boolean;
}

function withoutLeaks(ask: Ask): Ask {
  return async (operation, fields) => {
    const reply = await ask(operation, fields);
    assert.doesNotMatch(JSON.stringify(reply), /MARKED/, `${operation} shows a secret`);
    return reply;
  };
}

async function play(stack: Stack, operators: readonly [Ask, Ask], seed: number, trace: string[]) {
  const [random, { folder }, name] = [seededRandom(seed), stack, `app-${seed}`];
  const below = (count: number) => Math.floor(random() * count);
  const ask: Ask = (operation, fields) => {
    const who = below(2) === 0 ? 0 : 1;
    if (operation !== "run.tasks") trace.push(`${who}: ${operation} ${JSON.stringify(fields)}`);
    return operators[who](operation, fields);
  };
  const checks: Check[] = [];
  const hosts = new Map<string, Record<string, string>>();
  let settings: Settings = { ...DEFAULTS, port: 8080, users: { ann: "MARKED-ann" } };
  let [release, license] = [0, ""];
  const rotate = () => {
    license = `MARKED-license-${below(1e6)}`;
    stack.services.vault.secrets.set(`secret/services/${name}`, { license });
  };
  const desiredWith = (given: Settings): Desired => ({ ...given, release, license });
  const listChanges = async (apply_id: string): Promise<string[]> =>
    (await ask("run.tasks", { name, apply_id, status: "changed" })).items
      .map((task: Reply) => `${task.sid} ${task.name}\n${task.diff}`).sort();
  const differing = (desired: Desired, sids: readonly string[]) =>
    sids.flatMap((sid) =>
      Object.entries(contentOf(desired)).filter(([task, text]) => hosts.get(sid)?.[task] !== text)
        .map(([task]) => `${sid} ${task}`)
    ).sort();
  const noteRun = async (desired: Desired, sids: readonly string[], hasSucceeded = true) => {
    for (const sid of sids) hosts.set(sid, contentOf(desired));
    for (const check of checks) check.isOutdated = true;
    if (hasSucceeded && sids.length === SIDS.length) settings = desired;
    assert.equal((await ask("incarnation.get", { name })).drift_check, null);
  };
  const drawRun = () => {
    const { input, settings: next } = drawChange(below, settings);
    const sids = below(3) === 0 ? SIDS.toSpliced(below(2), 1) : SIDS;
    const request = { name, scenario: "converge", input, limit_hosts: sids };
    return { request, sids, desired: desiredWith(next) };
  };

  const run = async () => {
    const { request, sids, desired } = drawRun();
    await succeeds(stack, (await ask("incarnation.run", request)).apply_id);
    await noteRun(desired, sids);
  };
  const fail = async () => {
    const { request, sids, desired } = drawRun();
    Deno.writeTextFileSync(`${folder}/broken`, "");
    const end = await ended(stack, (await ask("incarnation.run", request)).apply_id);
    Deno.removeSync(`${folder}/broken`);
    assert.equal(end.status, "failed");
    await noteRun(desired, sids, false);
    const recovery = { name, reason: "seen" };
    if (below(2) === 0) {
      return assert.equal((await ask("incarnation.unlock", recovery)).status, "drift");
    }
    await succeeds(stack, (await ask("incarnation.rerun-last", recovery)).apply_id);
    await noteRun(desired, sids);
  };
  const check = async () => {
    const { request, sids, desired } = drawRun();
    const { apply_id } = await ask("incarnation.run", { ...request, dry_run: true });
    await succeeds(stack, apply_id);
    const shown = await listChanges(apply_id);
    assert.deepEqual(shown.map((text) => text.split("\n")[0]), differing(desired, sids));
    checks.push({ apply_id, desired, sids, shown, isOutdated: false });
  };
  const moveSources = async () => {
    trace.push("the branch or Vault moves");
    if (below(2) === 0) rotate();
    else await stack.commit(name, filesOf(folder, name, ++release));
  };
  const apply = async () => {
    const chosen = checks.at(-1 - below(2)) ?? checks[0];
    if (chosen === undefined) return;
    const { apply_id, desired, sids, shown, isOutdated } = chosen;
    assert.equal((await ask("run.get", { name, apply_id })).can_apply, !isOutdated);
    const started = ask("run.apply", { name, apply_id });
    if (isOutdated) return await assert.rejects(started, /check-outdated/);
    await succeeds(stack, (await started).apply_id);
    assert.deepEqual(await listChanges((await started).apply_id), shown);
    await noteRun(desired, sids);
  };
  const review = async () => {
    for (const step of [check, moveSources, apply]) await step();
  };
  const checkDriftAndConverge = async () => {
    const { apply_id } = await ask("incarnation.check-drift", { name });
    const [shown, desired] = [await listChanges(apply_id), desiredWith(settings)];
    assert.deepEqual(shown.map((text) => text.split("\n")[0]), differing(desired, SIDS));
    const { drift_check } = await ask("incarnation.get", { name });
    assert.equal(drift_check, shown.length > 0 ? "drifted" : "clean");
    const job = { kind: "scenario", scenario_name: "converge", target: { incarnations: [name] } };
    const { voyage_id } = await ask("voyage.start", job);
    const { run } = await until(
      "the job has started its run",
      async () =>
        (await stack.sql`
          select run from voyage_targets where voyage = ${voyage_id} and status <> 'pending'`)[0],
    );
    await succeeds(stack, run);
    assert.deepEqual(await listChanges(run), shown);
    await noteRun(desired, SIDS);
  };

  rotate();
  await stack.register(name, filesOf(folder, name, release));
  const input = { port: 8080, db: { host: "db" }, users: [{ name: "ann", word: "MARKED-ann" }] };
  const created = await ask("incarnation.create", { name, service: name, covens: ["web"], input });
  await succeeds(stack, created.apply_id);
  await noteRun(desiredWith(settings), SIDS);
  const actions = [run, fail, check, apply, review, moveSources, checkDriftAndConverge];
  for (let step = 0; step < STEPS; step++) {
    await actions[below(actions.length)]?.();
    for (const [sid, files] of hosts) {
      for (const [task, text] of Object.entries(files)) {
        assert.equal(Deno.readTextFileSync(`${folder}/${name}.${sid}.${task}`), text);
      }
    }
  }
  assert.doesNotMatch(await dumpRows(stack), /MARKED/);
  assert.doesNotMatch(stack.logs.join(), /MARKED/);
}

stackTest("an applied check changes what it showed, and no secret appears", async (stack, t) => {
  const { fleet, url } = await stack.startKeeper("a", TIMINGS);
  for (const sid of SIDS) await addHost(stack, fleet, sid, ["web"]);
  const admin = byRest(url, stack.token);
  await admin("role.create", { name: "ops", permissions: ["incarnation.*"] });
  const { jwt } = await admin("operator.create", { aid: "colleague", roles: ["ops"] });
  const operators = [withoutLeaks(admin), withoutLeaks(await byMcp(stack, url, jwt))] as const;
  for (const seed of seeds(1, 4)) {
    await t.step(`BATUTA_SEED=${seed}`, async () => {
      const trace: string[] = [];
      await play(stack, operators, seed, trace).catch((cause) => {
        throw new Error(`BATUTA_SEED=${seed}, after:\n${trace.slice(-12).join("\n")}`, { cause });
      });
    });
  }
});
