// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert";
import { seededRandom } from "../../../lib/base/testing_random.ts";
import { SEED } from "../../../lib/base/testing_seed.ts";
import { TaskStatus } from "../../../proto/gen/soul/keeper_pb.ts";
import {
  member,
  noop,
  orderOf,
  part,
  type Play,
  play,
  refused,
  scenario,
  type Texts,
} from "../testing.ts";
import { Run } from "./run.ts";
import type { OpenEntries } from "./journal_entry.ts";

const { CHANGED, FAILED, OK, SKIPPED } = TaskStatus;
const CONF = noop("conf", "register: c");
const FILES = scenario([CONF, noop("x"), noop("restart", "onchanges: [c], tags: late")]);

function failing(task: string): Play {
  return { answer: ({ name }) => ({ status: name === task ? FAILED : CHANGED }) };
}

function namesOf(journal: OpenEntries): string {
  return [...journal].flatMap(([sid, tasks]) => tasks.map(({ name }) => `${sid}:${name}`)).join();
}

Deno.test("a triggered task is pending until it has succeeded, and is drift meanwhile", () => {
  const skips = { ...failing(""), tags: { only: [], skip: ["late"] } };
  for (const first of [failing("x"), failing("restart"), skips]) {
    const { journal } = play(FILES, first);
    strictEqual(namesOf(journal), "a:restart");
    const check = play(FILES, {
      journal,
      isDry: true,
      answer: ({ name }) => name === "restart" ? { status: SKIPPED, unpredictable: "command" } : {},
    });
    deepStrictEqual([check.statuses, check.journal], ["ok ok changed", journal]);
    const again = play(FILES, { journal });
    deepStrictEqual([again.statuses, namesOf(again.journal)], ["ok ok ok", ""]);
  }
  strictEqual(namesOf(play(FILES, failing("conf")).journal), "");
  const halfway = play(FILES, { answer: () => ({ status: FAILED, changes: ["write"] }) });
  strictEqual(namesOf(halfway.journal), "a:restart");
});

Deno.test("a source without a result triggers, unless it was never sent", () => {
  for (const wasSent of [true, false]) {
    const run = new Run(orderOf(FILES), () => {});
    run.next();
    const early = run.takeJournal();
    strictEqual(namesOf(early), "a:restart");
    run.finish("a", 0, "gone", wasSent);
    run.next();
    strictEqual(namesOf(new Map([...early, ...run.takeJournal()])), wasSent ? "a:restart" : "");
  }
});

Deno.test("a pending block is repeated whole, and only on its hosts", () => {
  const files = scenario([
    CONF,
    `{name: roll, on: [web], onchanges: [c], block: [${noop("drain")}, ${noop("restart")}]}`,
  ]);
  const hosts = [member("a", "web"), member("b")];
  const { journal } = play(files, { hosts, ...failing("restart") });
  strictEqual(namesOf(journal), "a:roll");
  strictEqual(play(files, { hosts, journal }).trace, "a:conf b:conf | a:drain,restart");
  strictEqual(namesOf(play(files, { hosts, journal, omitted: ["a"] }).journal), "a:roll");
});

const THREE = [..."abc"].map((sid) => member(sid));

/** Tasks are written as `HOST:NAME`, followed by the parameter `id`. Returns those that ran. */
function runWith(files: Texts, changed: RegExp, failed = "", options: Play = {}) {
  const ran: string[] = [];
  const played = play(files, {
    ...options,
    answer({ name, params }, sid) {
      const task = `${sid}:${name}${params?.id ?? ""}`;
      ran.push(task);
      if (failed === `cancel ${task}`) return { status: TaskStatus.CANCELLED };
      return { status: task === failed ? FAILED : changed.test(task) ? CHANGED : OK };
    },
  });
  return { ...played, ran: ran.join(" "), kind: played.end.kind };
}

const [ALL, NONE] = [/./, /^$/];

Deno.test("an entry outlasts edits, and only success or the operator closes it", () => {
  const { journal } = play(FILES, failing("restart"));
  for (
    const task of [
      noop("new", "onchanges: [c]"),
      noop("restart", "onchanges: [c], when: register.c.changed"),
    ]
  ) {
    const edited = play(scenario([CONF, task]), { journal });
    deepStrictEqual([edited.statuses, edited.end.kind], ["ok ok", "commit"]);
  }
  for (const when of ["", "'false'", "register.c.failed"]) {
    const files = scenario([
      CONF,
      ...when ? [noop("restart", `onchanges: [c], when: ${when}`)] : [],
    ]);
    const kept = play(files, { journal });
    const end = when.startsWith("register") ? "lock" : "commit";
    deepStrictEqual([kept.end.kind, namesOf(kept.journal)], [end, "a:restart"]);
    const check = play(files, { journal, isDry: true }).reports.at(-1);
    strictEqual(check?.status, "changed");
    for (const word of ["all", " A,", /entry (\w+)/.exec(String(check.notes))?.[1] ?? ""]) {
      const closed = play(files, { journal, closes: [word] });
      deepStrictEqual([closed.end.kind, namesOf(closed.journal)], ["commit", ""]);
    }
  }
  for (const word of ["b", ""]) {
    match(refused(() => play(FILES, { journal, closes: [word] })), /No open journal entry/);
  }
  const stores = play(scenario([CONF], "state_changes: [{set: v, value: 2}]"), { journal });
  deepStrictEqual([stores.end, stores.journal], [{ kind: "commit", state: { v: 2n } }, journal]);
  match(String(stores.reports.at(-1)?.notes), /^warning: still open.*"restart"/);
});

Deno.test("a run answers only for the hosts and tags that it selects", () => {
  const { journal } = runWith(FILES, ALL, "b:restart", { hosts: THREE });
  for (const selection of [{ omitted: ["b"] }, { tags: { only: [], skip: ["late"] } }]) {
    const partial = runWith(FILES, NONE, "", { hosts: THREE, journal, ...selection });
    deepStrictEqual([partial.kind, namesOf(partial.journal)], ["commit", "b:restart"]);
  }
});

Deno.test("another task with the same trigger does not close the entry of a removed task", () => {
  const tasks = [CONF, noop("reload", "onchanges: [c]"), noop("restart", "onchanges: [c]")];
  const { journal } = runWith(scenario(tasks), ALL, "a:restart");
  strictEqual(namesOf(play(scenario(tasks.slice(0, 2)), { journal }).journal), "a:restart");
});

Deno.test("any host triggers a run_once task, also from a later batch or an earlier run", () => {
  const files = scenario([CONF, noop("x"), noop("reload", "onchanges: [c], run_once: true")]);
  for (const batches of [undefined, { size: 1, maxFailures: 0 }]) {
    const options = { hosts: THREE, batches };
    const { journal } = runWith(files, /b:conf/, "b:x", options);
    strictEqual(namesOf(journal), `(run_once):reload${batches ? ",b:Batch" : ""}`);
    for (
      const { ran, kind } of [
        runWith(files, /b:conf/, "", options),
        runWith(files, NONE, "", { ...options, journal }),
      ]
    ) {
      deepStrictEqual([ran.match(/.:reload/g), kind], [["a:reload"], "commit"]);
    }
  }
});

Deno.test("an interrupted always runs first, and a failed one after the tasks before it", () => {
  const blockOf = (keys = "") =>
    scenario([CONF, `{block: [${noop("pause")}], always: [${noop("resume")}], ${keys}}`]);
  const again = (failed: string, keys?: string) => {
    const { journal } = runWith(blockOf(keys), ALL, failed);
    const { ran, kind } = runWith(blockOf(keys), NONE, "", { journal });
    strictEqual(kind, "commit");
    return ran;
  };
  strictEqual(again("cancel a:resume"), "a:resume a:conf a:pause a:resume");
  strictEqual(again("a:resume"), "a:conf a:pause a:resume");
  strictEqual(again("a:resume", "when: register.c.changed"), "a:conf a:resume");
  for (const failed of ["a:conf", "a:pause"]) {
    strictEqual(namesOf(runWith(blockOf(), ALL, failed).journal), "");
  }
});

Deno.test("a rolling update repairs the broken host before it stops another", () => {
  const files = scenario([
    noop("x", "run_once: true"),
    noop("db", "serial: 1"),
    noop("web", "serial: 1"),
  ]);
  const { journal } = runWith(files, ALL, "b:web", { hosts: THREE });
  for (const size of [0, 1, 2]) {
    const options = { hosts: THREE, journal, batches: size ? { size, maxFailures: 0 } : undefined };
    const { ran, kind } = runWith(files, ALL, "", options);
    match(`${ran} ${kind}`, /^a:x b:db b:web( [ac]:\w+){4} commit$/);
    strictEqual(runWith(files, ALL, "b:web", options).ran, "a:x b:db b:web");
  }
  const around = runWith(files, ALL, "", { hosts: THREE, journal, omitted: ["b"] });
  deepStrictEqual([around.isDry, around.kind], [true, "lock"]);
});

Deno.test("a rolling update stops if its conditions skip the broken host", () => {
  const files = scenario([CONF, noop("roll", "serial: 1, where: '!register.c.changed'")]);
  const { journal } = runWith(files, NONE, "b:roll", { hosts: THREE });
  const { ran, kind } = runWith(files, /b:conf/, "", { hosts: THREE, journal });
  deepStrictEqual([ran, kind], ["a:conf b:conf c:conf", "lock"]);
});

Deno.test("a healthy host stays in service if the repair cannot go ahead of an earlier block", () => {
  const files = scenario([
    CONF,
    noop("db", "serial: 1, onchanges: [c]"),
    noop("migrate", "run_once: true, register: m"),
    noop("web", "serial: 1, require: [m]"),
  ]);
  const { journal } = runWith(files, ALL, "b:web", { hosts: THREE });
  for (const batches of [undefined, { size: 1, maxFailures: 0 }]) {
    const options = { hosts: THREE, batches, journal };
    strictEqual(runWith(files, NONE, "", options).kind, "commit");
    const held = runWith(files, ALL, "", options);
    strictEqual(held.ran.match(/[ac]:(db|web)/), null);
    match(JSON.stringify(held.end), /on b: first repeat that run .* with --limit/);
    const alone = runWith(files, NONE, "", {
      ...options,
      journal: held.journal,
      omitted: ["a", "c"],
    });
    match(alone.ran, /b:web/);
    const rest = runWith(files, NONE, "", { ...options, journal: alone.journal });
    match(`${rest.ran} ${rest.kind}`, /a:db.* commit/);
  }
});

Deno.test("a host inside a serial task completes it without a new trigger", () => {
  const { journal } = runWith(scenario([CONF, noop("roll", "serial: 1")]), ALL, "b:roll", {
    hosts: THREE,
  });
  const files = scenario([CONF, noop("roll", "serial: 1, onchanges: [c]")]);
  const { ran, kind } = runWith(files, NONE, "", { hosts: THREE, journal });
  deepStrictEqual([ran, kind], ["a:conf b:conf c:conf b:roll", "commit"]);
});

Deno.test("the journal is the same for any value of a secret", () => {
  const loop = (item: string, keys = "") =>
    noop("restart", `onchanges: [c], loop: {items: ["\${ ${item} }", other]}, ${keys}`);
  for (
    const task of [
      loop("input.pin"),
      loop("{'pins': {input.pin: 1}}"),
      loop("{'name': 'ann', 'pin': input.plain}", "no_log: true"),
      "{apply: {destiny: part, input: {pin: '${ input.plain }'}}}",
    ]
  ) {
    const pin = "pin: {type: string, secret: true}";
    const files = {
      ...scenario([CONF, task], `input: {${pin}, plain: {type: string}}`),
      ...part([CONF, noop("restart", "onchanges: [c]")], `input: {${pin}}`),
    };
    const [first, second] = [{ pin: "123", plain: "456" }, { pin: "321", plain: "654" }]
      .map((input) => runWith(files, ALL, "a:restart", { input }).journal);
    strictEqual(first?.size, 1);
    deepStrictEqual(first, second, task);
  }
});

Deno.test("a loop item is found by its value", () => {
  const loopOf = (items: string) =>
    scenario([
      noop("conf", `register: c, loop: {items: [${items}]}`, "id: '${ item }'"),
      noop("x"),
      noop(
        "restart",
        `onchanges: [c], loop: {items: [${items}], index_as: i, when: 'register.c[i].changed'}`,
        "id: '${ item }'",
      ),
    ]);
  for (const [failed, due] of [["a:x", "restart3,restart2"], ["a:restart3", "restart3"]]) {
    const { journal } = runWith(loopOf("1, 2, 3"), /conf[23]/, failed);
    const { ran, kind } = runWith(loopOf("3, 2, 1"), NONE, "", { journal });
    deepStrictEqual([String(ran.match(/restart./g)), kind], [due, "commit"]);
  }
  const { journal } = runWith(loopOf("1, 2"), ALL, "a:restart2");
  strictEqual(namesOf(runWith(loopOf("1"), ALL, "", { journal }).journal), "a:restart");
});

Deno.test("a task or item that is removed from an open block stays open until it returns", () => {
  const blockOf = (items: string, last: string) =>
    scenario([
      CONF,
      `{onchanges: [c], block: [${noop("stop", `loop: {items: [${items}]}`)}, ${last}]}`,
    ]);
  const whole = blockOf("1, 2", noop("start"));
  for (const files of [blockOf("1, 3", noop("start")), blockOf("1, 2", "")]) {
    const { kind, journal } = runWith(files, NONE, "", {
      journal: runWith(whole, ALL, "a:start").journal,
    });
    deepStrictEqual([kind, runWith(files, NONE, "", { journal }).ran], ["commit", "a:conf"]);
    const back = runWith(whole, NONE, "", { journal });
    deepStrictEqual([back.kind, back.ran], ["commit", "a:conf a:stop a:stop a:start"]);
  }
});

Deno.test("a task that open work triggers sees the earlier changes", () => {
  const files = scenario([
    CONF,
    noop("build", "onchanges: [c], register: b"),
    noop("deploy", "onchanges: [b], when: register.c.changed"),
  ]);
  const { journal } = runWith(files, ALL, "a:build");
  strictEqual(runWith(files, /build/, "", { journal }).ran, "a:conf a:build a:deploy");
});

Deno.test("an application of a destiny is found by its input", () => {
  const applyTo = (ids: string, release: number) => ({
    ...scenario(
      [...ids].map((id) => `{apply: {destiny: part, input: {id: ${id}, release: ${release}}}}`),
    ),
    ...part(
      [CONF, noop("restart", "onchanges: [c]", "id: '${ input.id }'")],
      "input: {id: {type: integer}, release: {type: integer}}",
    ),
  });
  const { journal } = runWith(applyTo("12", 1), ALL, "a:restart2");
  for (const release of [1, 2]) {
    const { ran, kind } = runWith(applyTo("312", release), NONE, "", { journal });
    deepStrictEqual([ran.match(/restart./g), kind], [["restart2"], "commit"]);
  }
  strictEqual(namesOf(runWith(applyTo("13", 1), ALL, "", { journal }).journal), "a:restart");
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
      last = play(files, { hosts, answer, random, journal: last.journal });
    }
    ok(done.size === 12 && namesOf(last.journal) === "", `BATUTA_SEED=${SEED}`);
  }
});
