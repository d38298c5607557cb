// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert";
import { seededRandom } from "../../../lib/base/testing_random.ts";
import { SEED } from "../../../lib/base/testing_seed.ts";
import { TaskStatus } from "../../../proto/gen/soul/keeper_pb.ts";
import { member, noop, orderOf, type Play, play, scenario } from "../testing.ts";
import { Run } from "./run.ts";
import type { PendingTasks } from "./pending.ts";

const { CHANGED, FAILED, OK, SKIPPED } = TaskStatus;
const CONF = noop("conf", "register: c");
const FILES = scenario([CONF, noop("x"), noop("restart", "onchanges: [c], tags: late")]);

function failing(task: string): Play {
  return { answer: ({ name }) => ({ status: name === task ? FAILED : CHANGED }) };
}

function namesOf(pending: PendingTasks): string {
  return [...pending].flatMap(([sid, tasks]) => tasks.map(({ name }) => `${sid}:${name}`)).join();
}

Deno.test("a triggered task is pending until it has succeeded, and is drift meanwhile", () => {
  const skips = { ...failing(""), tags: { only: [], skip: ["late"] } };
  for (const first of [failing("x"), failing("restart"), skips]) {
    const { pending } = play(FILES, first);
    strictEqual(namesOf(pending), "a:restart");
    const check = play(FILES, {
      pending,
      isDry: true,
      answer: ({ name }) => name === "restart" ? { status: SKIPPED, unpredictable: "command" } : {},
    });
    deepStrictEqual([check.statuses, check.pending], ["ok ok changed", pending]);
    const again = play(FILES, { pending });
    deepStrictEqual([again.statuses, namesOf(again.pending)], ["ok ok ok", ""]);
  }
  strictEqual(namesOf(play(FILES, failing("conf")).pending), "");
  const halfway = play(FILES, { answer: () => ({ status: FAILED, changes: ["write"] }) });
  strictEqual(namesOf(halfway.pending), "a:restart");
});

Deno.test("a source without a result triggers, unless it was never sent", () => {
  for (const wasSent of [true, false]) {
    const run = new Run(orderOf(FILES), () => {});
    run.next();
    const early = run.takePending();
    strictEqual(namesOf(early), "a:restart");
    run.finish("a", 0, "gone", wasSent);
    run.next();
    strictEqual(namesOf(new Map([...early, ...run.takePending()])), wasSent ? "a:restart" : "");
  }
});

Deno.test("a pending block is repeated whole, and only on its hosts", () => {
  const files = scenario([
    CONF,
    `{name: roll, on: [web], onchanges: [c], block: [${noop("drain")}, ${noop("restart")}]}`,
  ]);
  const hosts = [member("a", "web"), member("b")];
  const { pending } = play(files, { hosts, ...failing("restart") });
  strictEqual(namesOf(pending), "a:roll");
  strictEqual(play(files, { hosts, pending }).trace, "a:conf b:conf | a:drain,restart");
  strictEqual(namesOf(play(files, { hosts, pending, omitted: ["a"] }).pending), "a:roll");
});

Deno.test("a pending task outlasts a new name and other scenarios, and is never dropped silently", () => {
  const { pending } = play(FILES, failing("x"));
  strictEqual(play(scenario([CONF, noop("new", "onchanges: [c]")]), { pending }).statuses, "ok ok");
  const removed = play(scenario([CONF]), { pending });
  match(`${removed.reports[1]?.notes} ${namesOf(removed.pending)}`, /no longer in the sources.* $/);
  const guarded = noop("restart", "onchanges: [c], when: register.c.changed");
  match(String(play(scenario([CONF, guarded]), { pending }).reports[1]?.notes), /now skip it/);
  const files = { ...scenario([CONF]), "scenario/other/main.yml": "name: other\ntasks: []" };
  const tasks = pending.get("a")?.map((task) => ({ ...task, scenario: "other" })) ?? [];
  const foreign = { pending: new Map([["a", tasks]]) };
  strictEqual(namesOf(play(files, foreign).pending), "a:restart");
  strictEqual(play(files, { ...foreign, isDry: true }).statuses, "ok changed");
});

Deno.test("whatever failed before, a run that commits leaves each host on its configuration", () => {
  const [random, hosts] = [seededRandom(SEED), [..."abc"].map((sid) => member(sid))];
  const pick = (...choices: string[]) => choices[Math.floor(random() * choices.length)];
  for (let round = 0; round < 100; round++) {
    const keys = pick("", "serial: 1", "delegate_to: a", "failed_when: register.self.failed");
    const files = scenario([
      noop("conf", `register: c, ${pick("", "serial: 2")}`),
      noop("build", "register: b, onchanges: [c]"),
      noop(
        "restart",
        `onchanges: [b], loop: {items: [1, 2]}, ${keys}`,
        "unit: '${ soulprint.self.sid }${ item }'",
      ),
    ]);
    const done = new Set<string>();
    const answer: Play["answer"] = ({ name, params }, sid) => {
      if (random() < 0.2) return { status: FAILED };
      return { status: done.size < done.add(`${name} ${params?.unit ?? sid}`).size ? CHANGED : OK };
    };
    let last = play(files, { hosts, answer, random });
    while (last.end.kind === "lock") {
      last = play(files, { hosts, answer, random, pending: last.pending });
    }
    ok(done.size === 12 && namesOf(last.pending) === "", `BATUTA_SEED=${SEED}`);
  }
});
