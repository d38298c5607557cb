// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual, throws } from "node:assert/strict";
import type { JsonObject } from "@bufbuild/protobuf";
import { exec, play, scenario } from "../../destiny/testing.ts";
import { Seal } from "./seal.ts";
import { openOutput, OUTPUT_LIMITS, outputSealer, type TaskOutput } from "./task_output.ts";

const SEAL = new Seal("key");
const KEY = { run: "run", sid: "a", plan_index: 0 };
const USES_SECRET = "{name: use, module: core.exec.run, params: {cmd: use, stdin: 'vault:s/a#k'}}";
const NOTHING = { stdout: "", stderr: "", truncated: false, omitted: null };

/** Runs tasks that all print the same, and returns what is stored of each. */
function store(tasks: string[], printed: JsonObject, room?: number): (TaskOutput | null)[] {
  const { outputs } = play(scenario(tasks), {
    vault: { "s/a": { k: "sesame-1234" } },
    answer: () => ({ registerData: { exit_code: 0, stdout: "", stderr: "", ...printed } }),
  });
  const sealOutput = outputSealer(SEAL, room);
  return outputs.map((output) => openOutput(SEAL, KEY, sealOutput(KEY, output)));
}

Deno.test("the output of a command is stored with known and recognizable secrets masked", () => {
  const printed = { stdout: "got sesame-1234\ndb_password=hunter2\n", stderr: "s e s a m e\n" };
  deepStrictEqual(store([USES_SECRET], printed), [{ ...NOTHING, omitted: "secret" }]);
  deepStrictEqual(store([exec("x"), USES_SECRET], { ...printed, stderr: "slow\n" })[0], {
    ...NOTHING,
    stdout: "got REDACTED\ndb_password=REDACTED\n",
    stderr: "slow\n",
  });
  deepStrictEqual(store([exec("x")], {}), [null]);
});

Deno.test("no_log hides all output, and register hides stdout", () => {
  const printed = { stdout: "generated\n", stderr: "slow\n" };
  deepStrictEqual(store([exec("x", "no_log: true")], printed), [null]);
  deepStrictEqual(store([exec("x", "register: r")], printed), [
    { ...NOTHING, stderr: "slow\n", omitted: "register" },
  ]);
});

Deno.test("a long output keeps its last whole lines, until the run has stored too much", () => {
  const stdout = Array.from({ length: 2000 }, (_, at) => `line ${at}\n`).join("");
  const [first, second] = store([exec("x"), exec("y")], { stdout }, 100);
  ok(first?.truncated && first.stdout.length <= OUTPUT_LIMITS.stream);
  ok(first.stdout.startsWith("line ") && first.stdout.endsWith("line 1999\n"));
  deepStrictEqual(second, { ...NOTHING, omitted: "limit" });
});

Deno.test("a line that the agent has cut is dropped, since it may hold a part of a secret", () => {
  const stdout = "full\n" + "sesame-".padStart((64 << 10) - 5);
  deepStrictEqual(store([exec("x")], { stdout, stdout_tail: "me-1234\nend\n" }), [
    { ...NOTHING, stdout: "end\n", truncated: true },
  ]);
  deepStrictEqual(store([exec("x")], { stdout, stderr: "slow\n" }), [
    { ...NOTHING, stdout: "full\n", stderr: "slow\n", truncated: true },
  ]);
});

Deno.test("a stored output opens only for its own result", () => {
  const sealed = outputSealer(SEAL)(KEY, { stdout: "one", stderr: "", isTruncated: false });
  strictEqual(openOutput(SEAL, KEY, sealed)?.stdout, "one");
  throws(() => openOutput(SEAL, { ...KEY, sid: "b" }, sealed), { code: "dataLoss" });
});
