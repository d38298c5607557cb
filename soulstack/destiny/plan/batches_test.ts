// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert";
import { TaskStatus } from "../../../proto/gen/soul/keeper_pb.ts";
import { member, noop, play, refused, scenario } from "../testing.ts";

const hosts = [..."abcde"].map((sid) => member(sid));

Deno.test("Run completes one batch after another, until too many hosts have failed", () => {
  const files = scenario([noop("once", "run_once: true"), noop("x"), noop("y", "serial: 1")]);
  const run = (failing: string, maxFailures: number) => {
    const { requests, end } = play(files, {
      hosts,
      batches: { size: 2, maxFailures },
      areHostsApart: true,
      answer: (_, sid) => ({ status: failing.includes(sid) ? TaskStatus.FAILED : TaskStatus.OK }),
    });
    const sent = requests.flatMap(({ sid, tasks }) => tasks.map(({ name }) => `${sid}:${name}`));
    return `${sent.join(" ")} ${end.kind}`;
  };
  strictEqual(run("", 0), "a:once a:x b:x a:y b:y c:x d:x c:y d:y e:x e:y commit");
  strictEqual(run("b", 0), "a:once a:x b:x a:y lock");
  strictEqual(run("bc", 1), "a:once a:x b:x a:y c:x d:x d:y lock");
  strictEqual(run("b", 1), "a:once a:x b:x a:y c:x d:x c:y d:y e:x e:y lock");
});

Deno.test("an omitted host gets no tasks, but stays in soulprint.hosts", () => {
  const files = scenario([
    noop("x", "run_once: true", "n: '${ size(soulprint.hosts) }'"),
    noop("y"),
  ]);
  const { trace, params } = play(files, { hosts, omitted: ["a", "c", "d"] });
  strictEqual(trace, "b:x | b:y e:y");
  deepStrictEqual(params[0], { n: 5 });
});

Deno.test("a task that restarts the agent is alone in its request", () => {
  const reboot = "{name: boot, module: core.host.rebooted, params: {}}";
  strictEqual(
    play(scenario([noop("x"), reboot, noop("y"), noop("z")])).trace,
    "a:x | a:boot | a:y,z",
  );
});

Deno.test("batches keep the written order of tasks for different hosts, or are refused", () => {
  const roles = [member("a", "web"), member("b", "web"), member("c", "db")];
  const run = (...tasks: string[]) =>
    play(scenario(tasks), { hosts: roles, batches: { size: 2, maxFailures: 0 } }).trace;
  const [db, web] = [noop("db", "on: [db]"), noop("web", "on: [web]")];
  strictEqual(run(db, web), "c:db | a:web | b:web");
  strictEqual(run(web, db), "a:web b:web | c:db");
  strictEqual(run(noop("db", "on: [db], run_once: true"), noop("x")), "c:db | c:x a:x | b:x");
  strictEqual(run(db, noop("x", "require: all")), "c:db | c:x a:x | b:x");
  match(refused(() => run(db, web, db)), /batch_order_conflict.*"web" would run on a before "db"/);
});

Deno.test("a run that 0.3.0 began is replayed with its own steps", () => {
  const files = scenario([noop("x", "run_once: true"), noop("y")]);
  strictEqual(play(files, { hosts: hosts.slice(0, 2), isUnordered: true }).trace, "a:x,y b:y");
});
