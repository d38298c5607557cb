// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert";
import { TaskStatus } from "../../../proto/gen/soul/keeper_pb.ts";
import { noop, part, play, refused, scenario } from "../testing.ts";
import { parseTags } from "./tags.ts";

const FILES = {
  ...scenario([
    noop("plain"),
    noop("config", "tags: config, register: config"),
    noop("reload", "onchanges: [config], tags: service"),
    `{tags: [tls, config], block: [${noop("inner")}]}`,
    "{include: more.yml, tags: more}",
    "{apply: {destiny: part}, tags: part}",
    noop("check", "tags: [always, check]"),
    noop("debug", "tags: [never, debug]"),
  ], "state_changes: [{set: done, value: true}]"),
  "scenario/go/more.yml": `[${noop("included")}]`,
  ...part([noop("applied", "tags: own")]),
};

Deno.test("tags select tasks, and a partial run does not change the state", () => {
  const whole = "plain,config,reload,inner,included,applied,check";
  const cases = [
    ["", "", whole, true],
    ["all, debug", "", `${whole},debug`, true],
    ["config", "", "config,reload,inner,check", false],
    ["config", "tls,service,check", "config", false],
    ["more,,own", "", "included,applied,check", false],
    ["part", "always", "applied", false],
    ["debug", "", "check,debug", false],
    ["untagged", "", "plain,check", false],
    ["", "tagged", "plain,check", false],
    ["", "debug", whole, true],
  ] as const;
  for (const [only, skip, names, isWhole] of cases) {
    const { trace, end } = play(FILES, {
      tags: parseTags([only], [skip]),
      answer: () => ({ status: TaskStatus.CHANGED }),
    });
    strictEqual(trace, `a:${names}`);
    deepStrictEqual(end, { kind: "commit", state: isWhole ? { done: true } : undefined });
  }
});

Deno.test("a tag that no task has is refused", () => {
  match(
    refused(() => play(FILES, { tags: parseTags([], ["confg"]) })),
    /tag_unknown: No task has the tag "confg": did you mean "config"\?/,
  );
});

Deno.test("selecting tags does not bypass an assertion", () => {
  const files = scenario(["{assert: {that: ['false']}}", noop("t", "tags: t")]);
  match(refused(() => play(files, { tags: parseTags(["t"]) })), /assert_failed/);
});
