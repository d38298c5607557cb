// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert";
import { seededRandom } from "../../../lib/base/testing_random.ts";
import { SEED } from "../../../lib/base/testing_seed.ts";
import { TaskStatus } from "../../../proto/gen/soul/keeper_pb.ts";
import { member, noop, play, scenario } from "../testing.ts";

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

Deno.test("batches keep the written order of tasks for different hosts", () => {
  const roles = [member("a", "web"), member("b", "web"), member("c", "db")];
  const run = (...tasks: string[]) =>
    play(scenario(tasks), { hosts: roles, batches: { size: 2, maxFailures: 0 } }).trace;
  const [db, web] = [noop("db", "on: [db]"), noop("web", "on: [web]")];
  strictEqual(run(db, web), "c:db | a:web | b:web");
  strictEqual(run(web, db), "a:web b:web | c:db");
  strictEqual(run(noop("db", "on: [db], run_once: true"), noop("x")), "c:db | c:x a:x | b:x");
  strictEqual(run(db, noop("x", "require: all")), "c:db | c:x a:x | b:x");
  strictEqual(run(db, web, db), "c:db | a:web | b:web | c:db");
  strictEqual(run(web, db, web), "a:web b:web | c:db | a:web | b:web");
  const last = noop("last", "run_once: true, require: all");
  strictEqual(run(noop("x"), last), "a:x b:x | c:x | a:last");
});

Deno.test("a host that waits for later batches runs only its always tasks after their failure", () => {
  const [off, on] = [noop("off", "on: [lb]"), noop("on", "on: [lb]")];
  const files = scenario([
    `{block: [${off}, ${noop("web", "on: [web]")}, ${noop("flush", "on: [lb]")}], always: [${on}]}`,
    noop("check"),
  ]);
  const run = (failing: string, maxFailures = 0) =>
    play(files, {
      hosts: [..."abc"].map((sid) => member(sid, "web")).concat(member("l", "lb")),
      batches: { size: 1, maxFailures },
      areHostsApart: maxFailures > 0,
      answer: (_, sid) => ({ status: failing.includes(sid) ? TaskStatus.FAILED : TaskStatus.OK }),
    }).trace.replaceAll(" |", "");
  strictEqual(run(""), "l:off a:web a:check b:web b:check c:web c:check l:flush l:on l:check");
  strictEqual(run("a"), "l:off a:web l:on");
  strictEqual(run("ab", 1), "l:off a:web b:web l:on");
});

Deno.test("in batches of any size, each task runs once, after the earlier tasks of other roles", () => {
  const random = seededRandom(SEED);
  const role = () => "xyz".charAt(random() * 3);
  for (let round = 0; round < 40; round++) {
    const [members, roles] = [hosts.map(({ sid }) => member(sid, role())), [..."012345"].map(role)];
    const files = scenario(roles.map((each, n) => noop(`t${n}`, `on: [${each}]`)));
    const batches = { size: 1 + round % 4, maxFailures: 0 };
    const { requests } = play(files, { hosts: members, batches, random });
    const sent = requests.flatMap(({ sid, tasks }) => tasks.map(({ name }) => `${name} ${sid}`));
    const places = roles.map((each, n) =>
      members.filter(({ covens }) => covens.includes(each))
        .map(({ sid }) => sent.indexOf(`t${n} ${sid}`))
    );
    deepStrictEqual(places.flat().sort((a, b) => a - b), [...sent.keys()], `BATUTA_SEED=${SEED}`);
    for (const [n, own] of places.entries()) {
      const earlier = places.slice(0, n).filter((_, m) => roles[m] !== roles[n]).flat();
      ok(Math.max(...earlier) < Math.min(...own), `BATUTA_SEED=${SEED}`);
    }
  }
});

Deno.test("a run that 0.3.0 began is replayed with its own steps", () => {
  const files = scenario([noop("x", "run_once: true"), noop("y")]);
  strictEqual(play(files, { hosts: hosts.slice(0, 2), isUnordered: true }).trace, "a:x,y b:y");
});
