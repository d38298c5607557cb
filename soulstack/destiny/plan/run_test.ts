// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert";
import { SEED } from "../../../lib/base/testing_seed.ts";
import { seededRandom } from "../../../lib/base/testing_random.ts";
import { TaskStatus, Verdict } from "../../../proto/gen/soul/keeper_pb.ts";
import {
  exec,
  member,
  noop,
  orderOf,
  part,
  type Play,
  play,
  refused,
  scenario,
} from "../testing.ts";
import { Run } from "./run.ts";

const { CHANGED, FAILED, TIMED_OUT, SKIPPED, OK } = TaskStatus;
const hosts = [member("c", "db"), member("a", "web"), member("b", "db", "eu")];

/** Simulates a host: the task's name selects the status, and stdout is the SID. */
function answer({ name }: { name: string }, sid: string): ReturnType<NonNullable<Play["answer"]>> {
  const status = name === "fail" || name === `fail_${sid}`
    ? FAILED
    : name === "change"
    ? CHANGED
    : name === "hang"
    ? TIMED_OUT
    : OK;
  return { status, registerData: { stdout: sid, exit_code: 1 } };
}

function probe(keys = ""): string {
  return exec("x", `register: r, failed_when: false, ${keys}`);
}

Deno.test("S47: Run selects hosts and sends tasks in batches and steps", () => {
  for (
    const [tasks, trace] of [
      [[noop("x"), noop("y", "on: [db, eu]")], "a:x b:x c:x | b:y"],
      [[noop("x", "on: [db]"), noop("y", "on: [web]")], "b:x c:x | a:y"],
      [[noop("x", "when: soulprint.self.sid == 'c'"), noop("y")], "c:x | a:y b:y c:y"],
      [[noop("x"), noop("y", "on: [none]"), noop("z", "where: 'true'")], "a:x,z b:x,z c:x,z"],
      [[noop("x", "on: [db], run_once: true")], "b:x"],
      [
        [probe(), noop("y", "where: register.r.stdout != 'b'")],
        "a:x b:x c:x | a:y c:y",
      ],
      [
        [probe("on: [db]"), noop("y", "on: [db], when: register.r.stdout == 'c'")],
        "b:x c:x | c:y",
      ],
      [[noop("x", "serial: 34%"), noop("y")], "a:x b:x | c:x | a:y b:y c:y"],
      [[`{serial: 50%, on: [db], block: [${noop("x")}, ${noop("y")}]}`], "b:x,y | c:x,y"],
      [[noop("fail_b", "serial: 1"), noop("y")], "a:fail_b | b:fail_b"],
      [
        [noop("fail_b", "register: r"), noop("y", "serial: 3"), noop("z", "onfail: [r]")],
        "a:fail_b b:fail_b c:fail_b | b:z",
      ],
      [
        [noop("change", "on: keeper, register: r"), noop("y", "on: [web], onchanges: [r]")],
        "(keeper):change | a:y",
      ],
      [[
        probe("on: [db]"),
        noop("y", "run_once: true, loop: {items: '${ register.r }'}"),
      ], "b:x c:x | a:y,y"],
      [
        [probe(), "assert: {that: [size(register.r) == 2]}", noop("y")],
        "a:x b:x c:x",
      ],
    ] as const
  ) strictEqual(play(scenario(tasks), { hosts, answer }).trace, trace, tasks.join());
});

Deno.test("Run evaluates results, and ends a step only where a result is needed", () => {
  const after = noop("y", "onchanges: [r]");
  for (
    const [tasks, expected] of [
      [[noop("change", "register: r"), after], "a:change,y; changed ok; commit"],
      [[noop("x", "register: r"), after], "a:x,y; ok skipped; commit"],
      [
        [
          exec("x", "register: r, failed_when: false, changed_when: register.self.exit_code == 1"),
          noop("z"),
          after,
        ],
        "a:x,z | a:y; changed ok ok; commit",
      ],
      [
        [exec("x", "failed_when: register.self.exit_code != 0"), noop("y")],
        "a:x; failed skipped; lock",
      ],
      [
        [exec("x", "changed_when: 1 == 1, failed_when: register.self.changed")],
        "a:x; failed; lock",
      ],
      [[
        exec("fail", "register: r, failed_when: 1 == 2"),
        noop("y", "when: has(register.r.ignored_error)"),
      ], "a:fail | a:y; ok ok; commit"],
      [[exec("hang", "failed_when: 1 == 2")], "a:hang; timed_out; lock"],
      [
        [noop("fail", "register: r"), noop("x"), noop("y", "onfail: [r]")],
        "a:fail,x,y; failed skipped ok; lock",
      ],
      [[
        noop("x"),
        noop("y", "when: false, vars: {a: '${ 1 / 0 }'}", "a: 'vault:no/such'"),
        noop("z"),
      ], "a:x,z; ok skipped ok; commit"],
      [
        [exec("x", "loop: {items: [1, 2, 3]}, failed_when: item == 2")],
        "a:x | a:x; ok failed skipped; lock",
      ],
      [
        [exec("x", "retry: {count: 2, until: register.self.exit_code == 0}")],
        "a:x | a:x; failed; lock",
      ],
      [[
        noop("x", "register: r"),
        noop("change", "register: s"),
        `{onchanges: [s], block: [${after}]}`,
      ], "a:x,change; ok changed skipped; commit"],
      [
        [probe(), noop("y", "", "a: '${ register.r.stderr }'"), noop("z")],
        "a:x; ok failed skipped; lock",
      ],
    ] as const
  ) {
    const { trace, statuses, end } = play(scenario(tasks), { answer });
    strictEqual(`${trace}; ${statuses}; ${end.kind}`, expected, tasks.join());
  }
});

Deno.test("S39: Run sends constants as data, and repeats a task until its condition is true", () => {
  let count = 0;
  const { requests, statuses } = play(
    scenario([
      exec("x", "changed_when: 'false', failed_when: false, retry: {count: 2}, timeout: 1d"),
      exec("y", "retry: {count: 9, delay: 2s, until: register.self.exit_code == 4}"),
    ]),
    {
      answer: () => ({ registerData: { exit_code: ++count }, status: count === 2 ? CHANGED : OK }),
    },
  );
  const { changedVerdict, failedVerdict, retryCount, retryDelay, timeout } =
    requests[0]?.tasks[0] ?? {};
  deepStrictEqual([changedVerdict, failedVerdict, retryCount, retryDelay, timeout], [
    Verdict.NEVER,
    Verdict.NEVER,
    2,
    "5000ms",
    "86400000ms",
  ]);
  deepStrictEqual(requests.map(({ delayMs, tasks }) => [delayMs, tasks.at(-1)?.planIndex]), [
    [0, 1],
    [2000, 1],
    [2000, 1],
  ]);
  strictEqual(statuses, "ok changed", "a change by an earlier attempt is reported");
});

Deno.test("S44 S51: Run gives tasks their loops, vars, includes and covenant", () => {
  const { params } = play({
    ...scenario([
      "{vars: {b: block}, block: [{include: shared.yml}]}",
      noop("y", "", "n: '${ size(register.r) }'"),
    ], "extends: covenant\ncompute: {d: '${ compute.c + 1 }'}"),
    "covenant.yml": "input: {n: {$type: Count}}\ncompute: {c: '${ input.n }'}",
    "types.yml": "types: {Count: {type: integer, default: 4}}",
    "scenario/go/vars.yml": "a: ${ vars.z }\nz: ${ soulprint.self.sid }",
    "scenario/shared.yml": `- ${
      noop(
        "x",
        "register: r, vars: {i: '${ k }${ item }'}, loop: {items: {q: 1, p: 2, r: 3}, index_as: k, when: item < 3}",
        "v: '${ vars.a } ${ vars.b } ${ vars.i } ${ compute.d }'",
      )
    }`,
  });
  deepStrictEqual(params, [{ v: "a block p2 5" }, { v: "a block q1 5" }, { n: 2 }]);
});

Deno.test("Run isolates each application of a destiny, and passes its output to later tasks", () => {
  const destiny = part([
    exec(
      "change",
      "failed_when: false, when: input.n > 1, output: {said: '${ register.self.stdout }'}",
    ),
  ], "input: {n: {type: integer, max: 2}}\noutput: {said: {type: string, default: none}}");
  const apply = (name: string, n: number) =>
    `{register: ${name}, apply: {destiny: part, input: {n: '\${ ${n} }'}}}`;
  const read = noop("y", "", "v: '${ [register.r, register.s].map(r, [r.changed, r.said]) }'");
  deepStrictEqual(
    play({ ...scenario([apply("r", 1), apply("s", 2), read]), ...destiny }, { answer }).params.at(
      -1,
    ),
    { v: [[false, "none"], [true, "a"]] },
  );
  match(
    refused(() => play({ ...scenario([apply("r", 3)]), ...destiny })),
    /\$\.n must be at most 2/,
  );
  match(refused(() => play(scenario([apply("r", 1)]))), /destiny_missing/);
});

Deno.test("Run merges the essence of each host, in the default order or by a stack", () => {
  const files = {
    ...scenario([noop("x", "", "e: '${ essence }'")]),
    "essence/_default.yaml": "m: {a: 0, b: 0, c: 0, d: 0}\nl: [1, 2]",
    "essence/os/debian.yaml": "m: {b: os, c: os}\nl: [3]",
    "essence/coven/db.yaml": "m: {c: db}",
    "essence/coven/eu.yaml": "m: {c: eu, d: eu}",
  };
  const options = {
    hosts: [member("a", "eu", "db", "other")],
    spec: { essence: { m: { d: "${ spec }" } } },
  };
  deepStrictEqual(play(files, options).params, [{
    e: { m: { a: 0, b: "os", c: "eu", d: "${ spec }" }, l: [3] },
  }]);
  const stack =
    "stack:\n- {foreach: '${ host.covens }', as: c, file: 'coven/${ c }.yaml', optional: true}\n- {inline: {n: '${ vars.m.c }'}}\n- {file: _default.yaml, when: false}";
  deepStrictEqual(play({ ...files, "essence/_stack.yaml": stack }, options).params, [{
    e: { m: { c: "db", d: "${ spec }" }, n: "db" },
  }]);
});

Deno.test("S33 S38 S45: Run renders in four phases: secrets, input, expressions, templates", () => {
  const files = {
    ...scenario([
      "{module: core.file.rendered, params: {path: /a, template: templates/a.tmpl, vars: {v: '${ 60 / (size(input.x) - 2) }'}}}",
    ], "input: {x: {type: string, secret: true, vault_scope: a/b, min_length: 2, max_length: 9}}"),
    "templates/a.tmpl": "{{ slice .input.x 5 }} {{ .vars.v }} ${ 1 }",
  };
  const withSecret = (c?: string) =>
    play(files, { input: { x: "vault:a/b#c" }, vault: c ? { "a/b": { c } } : {} });
  const codes = [undefined, "Q", "QQ", "QQQ"].map((secret) =>
    /error (\w+)/.exec(refused(() => withSecret(secret)))?.[1]
  );
  deepStrictEqual(codes, [
    "secret_missing",
    "value_out_of_range",
    "expression_failed",
    "template_invalid",
  ]);
  const { requests, params } = withSecret("QQQQQ{{}");
  deepStrictEqual([requests[0]?.tasks[0]?.module, params], ["core.file.present", [{
    path: "/a",
    content: "{{} 10 ${ 1 }",
  }]]);
});

Deno.test("Run reports all detectable errors before it sends a request", () => {
  const files = scenario([
    noop("x"),
    noop("y", "on: [one]"),
    "assert: {that: [size(soulprint.hosts) > 1], message: Two hosts}",
  ], "state_changes: [{set: a, value: '${ state.b }'}]");
  match(
    refused(() => new Run(orderOf(files), () => {})),
    /on_incarnation_name.*\n.*assert_failed: Two hosts\n.*expression_failed/,
  );
  match(
    refused(() => play(scenario([], "validate: [{that: false, message: No}]"))),
    /validate_failed: No/,
  );
});

Deno.test("a dry Run reports unpredictable tasks and their dependents as unknown", () => {
  const files = scenario([
    exec("x", "register: r"),
    noop("y", "when: register.r.stdout == ''"),
    noop("z", "onchanges: [r]"),
    noop("w", "when: false", "a: '${ register.r }'"),
    noop("fail"),
    noop("change"),
  ]);
  const { statuses } = play(files, {
    isDry: true,
    answer: (task, sid) =>
      task.name === "x" ? { status: SKIPPED, unpredictable: "a command" } : answer(task, sid),
  });
  strictEqual(statuses, "unknown unknown unknown skipped unknown changed");
});

Deno.test("Run fails when a host leaves tasks unanswered", () => {
  const run = new Run(orderOf(scenario([noop("x", "failed_when: false")])), () => {});
  deepStrictEqual([run.next().kind, run.next().kind], ["request", "wait"]);
  run.finish("a", 0, "gone");
  strictEqual(run.next().kind, "lock");
});

Deno.test("Run sends each host the same requests regardless of the order of replies", () => {
  const random = seededRandom(SEED);
  const pick = (...choices: string[]) => choices[Math.floor(random() * choices.length)] ?? "";
  for (let round = 0; round < 150; round++) {
    const tasks = Array.from({ length: 6 }, (_, index) => {
      const earlier = `r${Math.floor(random() * index)}`;
      const keys = [
        `register: r${index}`,
        pick("", "", "serial: 2", "run_once: true", "on: [db]", "delegate_to: a"),
        pick(
          "",
          "",
          "changed_when: register.self.stdout == 'a'",
          "retry: {count: 2}, failed_when: register.self.failed",
        ),
        index > 0 &&
        pick(
          "",
          `onchanges: [${earlier}]`,
          `onfail: [${earlier}]`,
          `when: size(registers.${earlier}) > 1`,
        ),
      ];
      return exec(pick("x", "x", "change", "change", "fail_b"), keys.filter(Boolean).join(", "));
    });
    const [one, other] = [{}, { random }].map((order) => {
      const { requests, reports, end } = play(scenario(tasks), { hosts, answer, ...order });
      ok(
        reports.length === 18 &&
          reports.some(({ status }) => status === "failed") === (end.kind === "lock"),
        `BATUTA_SEED=${SEED}`,
      );
      return Map.groupBy(requests, ({ sid }) => sid);
    });
    deepStrictEqual(one, other, `BATUTA_SEED=${SEED}`);
  }
});

Deno.test("Run sends a host only its own secret, and masks secrets in every encoding", () => {
  const files = scenario([
    noop("x", "", `a: "\${ vault('s/' + soulprint.self.sid + '#k').upperAscii() }"`),
    noop("y", "", "a: plain"),
  ]);
  const vault = { "s/a": { k: "first-secret" }, "s/b": { k: "other-secret" } };
  const diff = `plain FIRST-SECRET other-secret ${btoa("first-secret")}`;
  const { params, reports } = play(files, {
    vault,
    hosts: [member("a"), member("b")],
    answer: () => ({ diff }),
  });
  deepStrictEqual(params.map((each) => each?.["a"]), [
    "FIRST-SECRET",
    "plain",
    "OTHER-SECRET",
    "plain",
  ]);
  deepStrictEqual(reports.slice(0, 2).map((each) => each.diff), [
    "",
    "plain REDACTED REDACTED REDACTED",
  ]);
  match(
    refused(() =>
      play(scenario([noop("x", "", `a: "\${ int(vault('s/a#k').substring(2)) }"`)]), { vault })
    ),
    /fails on the value of a secret$/,
  );
});

Deno.test("Run refuses a secret that has no value", () => {
  const files = scenario([noop("x", "", "a: 'vault:s/a#k'")]);
  match(refused(() => play(files, { vault: { "s/a": { k: null } } })), /secret_missing/);
});

Deno.test("Run warns when a failure skips a task that onchanges triggered", () => {
  const files = scenario([
    noop("change", "register: c"),
    noop("same", "register: s"),
    noop("fail"),
    noop("restart", "onchanges: [c]"),
    noop("other", "onchanges: [s]"),
  ]);
  const { reports } = play(files, { answer });
  deepStrictEqual(
    reports.filter(({ notes }) => /triggered this task/.test(notes.join())).map(({ name }) => name),
    ["restart"],
  );
});

Deno.test("Run rejects a null content instead of keeping the existing file", () => {
  for (const key of ["content", "src"]) {
    const files = scenario([
      `{module: core.file.present, params: {path: /a, ${key}: '\${ essence.a }'}}`,
    ]);
    match(refused(() => play(files, { spec: { essence: { a: null } } })), /has no value/);
  }
});
