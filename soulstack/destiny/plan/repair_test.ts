// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tests the runs that follow a failed run and differ from it. @module */

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert";
import { TaskStatus } from "../../../proto/gen/soul/keeper_pb.ts";
import { StaticFile } from "../source/static_files.ts";
import { member, type Play, play, scenario, type Sources, type Texts } from "../testing.ts";
import { describeEntries } from "./journal_entry.ts";

const HOSTS = [..."abc"].map((sid) => member(sid));
const ONE_BY_ONE = { batches: { size: 1, maxFailures: 0 } };
const INPUT = "input: {x: {type: string, default: v1}, pin: {type: string, secret: true}}";
const X = "${ input.x }";

function command(text: string, keys = ""): string {
  const isProbe = /^(?:read|check)/.test(text);
  return `{module: core.cmd.shell, params: {cmd: "${text}", read_only: ${isProbe}}, ${keys}}`;
}

function write(name = "conf"): string {
  return `{module: core.file.present, register: c, params: {path: "/${name}", content: x}}`;
}

function rolling(...tasks: string[]): string {
  return `{serial: 1, block: [${tasks}]}`;
}

function service(tasks: string[], rollback: string[] = [], sections = ""): Texts {
  return {
    ...scenario(tasks, `${INPUT}\n${sections}`),
    "scenario/rollback/main.yml": `name: rollback\ntasks: [${rollback}]`,
  };
}

interface Script extends Play {
  /** The operation that fails, as `HOST:COMMAND` or `HOST:PATH`. */
  readonly fails?: string;
  /** The hosts whose files are up to date, and on which `read` prints "new". */
  readonly current?: string;
}

function run(files: Sources, { fails, current = "", ...options }: Script = {}) {
  const ran: string[] = [];
  const played = play(files, {
    hosts: HOSTS,
    ...options,
    answer({ params: { cmd, path, name, read_only } = {} }, sid) {
      const [operation, isCurrent] = [`${sid}:${cmd ?? path ?? name}`, current.includes(sid)];
      const changes = path ? !isCurrent : !read_only;
      if (changes && !path) ran.push(operation);
      if (operation === fails) return { status: TaskStatus.FAILED };
      const registerData = { stdout: isCurrent ? "new" : "old" };
      return { status: changes ? TaskStatus.CHANGED : TaskStatus.OK, registerData };
    },
  });
  const open = describeEntries(played.journal).join("\n");
  return { ...played, open, outcome: [...played.isDry ? [] : ran, played.end.kind].join(", ") };
}

Deno.test("only a task that runs for the subject of an entry closes it", () => {
  for (const keys of ["", "no_log: true"]) {
    const files = service([write(X), command(`restart ${X}`, `onchanges: [c], ${keys}`)]);
    const { journal, open } = run(files, { input: { x: "shop" }, fails: "b:restart shop" });
    strictEqual(open.includes("[restart shop]"), keys === "");
    strictEqual(run(files, { journal, input: { x: "blog" }, current: "abc" }).outcome, "commit");
    const blog = run(files, { journal, input: { x: "blog" } });
    const shop = run(files, { journal: blog.journal, input: { x: "shop" }, current: "abc" });
    deepStrictEqual([blog.open, shop.outcome, shop.open], [open, "b:restart shop, commit", ""]);
  }
});

Deno.test("a handler with the same trigger and another subject runs once, and closes nothing", () => {
  const files = service([write(), command(`restart ${X}`, "onchanges: [c]")]);
  let { journal } = run(files, { input: { x: "shop" }, fails: "b:restart shop" });
  for (
    const [x = "", ran] of [["blog", "b:restart blog, "], ["blog", ""], [
      "shop",
      "b:restart shop, ",
    ]]
  ) {
    const next = run(files, { journal, input: { x }, current: "abc" });
    deepStrictEqual([next.outcome, next.open === ""], [`${ran}commit`, x === "shop"]);
    journal = next.journal;
  }
});

Deno.test("an edit of the command, or a new value in the state, corrects the subject", () => {
  const stores = `state_changes: [{set: release, value: "${X}"}]`;
  const filesOf = (text: string) =>
    service([write(), command(text, "name: Deploy, onchanges: [c], serial: 1")], [], stores);
  const { journal } = run(filesOf(`deploy ${X}`), { fails: "c:deploy v1" });
  for (const [verb, x = ""] of [["install", "v1"], ["deploy", "v2"]]) {
    const { outcome, open } = run(filesOf(`${verb} ${X}`), {
      journal,
      input: { x },
      current: "abc",
    });
    deepStrictEqual([outcome, open], [`c:${verb} ${x}, commit`, ""]);
  }
});

Deno.test("a subject reveals no secret", () => {
  const files = service([
    rolling(command("stop"), command("login ${ input.pin }"), command(`db --password=${X}`)),
  ]);
  const [first, second] = ["marked-1", "marked-22"].map((pin) =>
    run(files, { input: { pin, x: "marked-too" }, fails: "a:stop" })
  );
  deepStrictEqual(first?.journal, second?.journal);
  match(String(first?.open), /login REDACTED; db --password=REDACTED/);
  doesNotMatch(JSON.stringify([...first?.journal ?? []]), /marked/);
});

function upgrade(start = "start"): string[] {
  const when = "when: register.version.stdout != 'new'";
  const steps = ["stop", "install", start].map((each) => command(each, when));
  return [command("read", "register: version"), ...steps, command("check")];
}

Deno.test("a version test that skips begun work stops the rolling update", () => {
  for (const options of [{}, ONE_BY_ONE]) {
    const wrap = (tasks: string[]) => options === ONE_BY_ONE ? tasks : [rolling(...tasks)];
    const filesOf = (start?: string) =>
      service(wrap(upgrade(start)), wrap([write(), ...upgrade()]));
    for (const fails of ["b:install", "b:start"]) {
      const { journal } = run(filesOf(), { ...options, fails });
      for (
        const [start, scenario = "go"] of [["start"], ["start --fixed"], ["start", "rollback"]]
      ) {
        const again = run(filesOf(start), { ...options, journal, scenario, current: "ab" });
        deepStrictEqual([again.outcome, /start.*on b/.test(again.open)], ["lock", true]);
      }
      match(
        run(filesOf(), { ...options, journal }).outcome,
        /^b:stop, b:install, b:start, a.*commit$/,
      );
    }
    // After these failures, no work under the condition is left halfway.
    for (const fails of ["b:read", "b:check"]) {
      const { journal } = run(filesOf(), { ...options, fails });
      const { outcome, open } = run(filesOf(), { ...options, journal, current: "ab" });
      deepStrictEqual([outcome, open], ["c:stop, c:install, c:start, commit", ""]);
    }
  }
});

Deno.test("no task follows a rolling update that has skipped begun work", () => {
  const files = service([rolling(...upgrade()), command("announce")]);
  const { journal } = run(files, { fails: "c:start" });
  strictEqual(run(files, { journal, current: "abc" }).outcome, "lock");
});

Deno.test("a rollback repairs the unfinished host first, and closes the work that it has done", () => {
  for (const verb of ["restart", "revert"]) {
    const files = service([rolling(write(), command("restart"))], [rolling(command(verb))]);
    const options = { journal: run(files, { fails: "b:restart" }).journal, scenario: "rollback" };
    strictEqual(run(files, { ...options, fails: `b:${verb}` }).outcome, `b:${verb}, lock`);
    const { outcome, open, journal } = run(files, options);
    deepStrictEqual([outcome, open === ""], [
      `b:${verb}, a:${verb}, c:${verb}, commit`,
      verb === "restart",
    ]);
    strictEqual(run(files, { journal, omitted: ["b", "c"] }).outcome, "a:restart, commit");
    strictEqual(run(files, { journal }).open, "");
  }
});

Deno.test("a rollback that does nothing on the unfinished host goes on only if that is intact", () => {
  const files = service([rolling(write(), command("restart"))], [
    rolling(write(), command("revert", "onchanges: [c]")),
  ]);
  for (const [fails = "", outcome] of [["b:restart", "lock"], ["b:/conf", "a:revert, commit"]]) {
    const { journal } = run(files, { fails });
    strictEqual(run(files, { journal, scenario: "rollback", current: "bc" }).outcome, outcome);
  }
});

const CHECKED = [write(), command("restart", "onchanges: [c]"), command("check")];

Deno.test("a run in batches repairs the host that failed its check before it restarts another", () => {
  for (const first of [[], [command("migrate", "run_once: true")]]) {
    const files = service([...first, ...CHECKED]);
    const options = {
      ...ONE_BY_ONE,
      journal: run(files, { ...ONE_BY_ONE, fails: "b:check" }).journal,
    };
    const start = first.length > 0 ? "a:migrate, b:restart" : "b:restart";
    strictEqual(run(files, { ...options, fails: "b:check" }).outcome, `${start}, lock`);
    const { outcome, open } = run(files, options);
    deepStrictEqual([outcome, open], [`${start}, a:restart, c:restart, commit`, ""]);
    strictEqual(run(files, { journal: options.journal, current: "abc" }).open, "");
  }
});

Deno.test("a rolling run without the unfinished host succeeds only if it changes nothing", () => {
  for (const options of [{}, ONE_BY_ONE]) {
    const files = service(options === ONE_BY_ONE ? CHECKED : [rolling(...CHECKED)]);
    const { journal, open } = run(files, { ...options, fails: "b:check" });
    const canary = { ...options, journal, omitted: ["b", "c"] };
    const unchanged = run(files, { ...canary, current: "a" });
    deepStrictEqual([unchanged.outcome, unchanged.open], ["commit", open]);
    const { outcome, end, statuses } = run(files, canary);
    strictEqual(JSON.stringify(end).includes("--max-failures"), options === ONE_BY_ONE);
    deepStrictEqual([outcome, end.kind === "lock" && end.journal, statuses], [
      "lock",
      "refused",
      "",
    ]);
  }
});

Deno.test("the failure limit of batches also covers the hosts that earlier batches left", () => {
  const [files, batches] = [service(CHECKED), { size: 1, maxFailures: 1 }];
  const { journal } = run(files, { batches, fails: "b:check" });
  strictEqual(
    run(files, { batches, journal, omitted: ["b"] }).outcome,
    "a:restart, c:restart, commit",
  );
});

Deno.test("a failed role leaves its host unfinished", () => {
  const files = {
    ...service(["{module: core.ansible.role, params: {name: web}}"], [rolling(command("revert"))]),
    "roles/web/tasks/main.yml": new StaticFile(2, false, () => new TextEncoder().encode("[]")),
  };
  const { journal, open } = run(files, { fails: "b:web" });
  match(open, /role task .*core.ansible.role web.*on b$/);
  match(run(files, { journal, scenario: "rollback" }).outcome, /^b:revert, a:revert/);
  strictEqual(run(files, { journal, scenario: "rollback", omitted: ["b"] }).outcome, "lock");
  strictEqual(run(files, { journal }).open, "");
});

Deno.test("another task file of a role does not finish the failed role", () => {
  const empty = new StaticFile(2, false, () => new TextEncoder().encode("[]"));
  const role = (params: string) => [`{module: core.ansible.role, params: {name: web, ${params}}}`];
  const files = {
    ...service(role(""), role("tasks_from: status")),
    "roles/web/tasks/main.yml": empty,
    "roles/web/tasks/status.yml": empty,
  };
  const { journal, open } = run(files, { fails: "b:web" });
  const status = run(files, { journal, scenario: "rollback" });
  deepStrictEqual([status.end.kind, status.open], ["commit", open]);
  strictEqual(run(files, { journal: status.journal }).open, "");
});

Deno.test("a role with corrected variables repairs its host first", () => {
  const files = {
    ...service([`{module: core.ansible.role, params: {name: web, vars: {port: "${X}"}}}`]),
    "roles/web/tasks/main.yml": new StaticFile(2, false, () => new TextEncoder().encode("[]")),
  };
  const { journal } = run(files, { ...ONE_BY_ONE, input: { x: "8o" }, fails: "b:web" });
  const { outcome, open } = run(files, { ...ONE_BY_ONE, journal, input: { x: "80" } });
  strictEqual(outcome, "b:web, a:web, c:web, commit");
  match(open, /remaining part of the role task/, "only the host can confirm a correction");
  const limited = run(files, { ...ONE_BY_ONE, journal, input: { x: "80" }, omitted: ["b"] });
  const { journal: remainder } = run(files, { ...ONE_BY_ONE, journal, input: { x: "80" } });
  const later = run(files, {
    ...ONE_BY_ONE,
    journal: remainder,
    input: { x: "81" },
    omitted: ["b"],
  });
  deepStrictEqual([limited.end.kind, later.end.kind], ["lock", "lock"]);
});
