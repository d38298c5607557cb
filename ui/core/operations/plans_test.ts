// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { CodedError } from "../../../lib/base/errors.ts";
import { ChangeSetService } from "../../../proto/gen/batuta/change_set_pb.ts";
import { PowerRequestSchema } from "../../../proto/gen/batuta/operations_pb.ts";
import { createApi } from "../connection/api.ts";
import { rowOf } from "../fleet/testing.ts";
import { titleOf } from "../preview/steps.ts";
import { findOverride, planCalls } from "./call_plan.ts";
import { parseLabels } from "./write_plans.ts";

Deno.test("parseLabels() accepts various separators and quotes", () => {
  for (
    const text of [
      "a=1,b,c=x:y",
      " a = 1 ; b= c=x:y,",
      "\ufeffa: 1\r\nb\r\nc: x:y\r\n",
      "a='1' b=‘’ c=“x:y”",
      'a="1" b="" c=x:y a=1',
    ]
  ) {
    deepStrictEqual(parseLabels(text), { a: "1", b: "", c: "x:y" }, text);
  }
  deepStrictEqual(parseLabels("room=hall 3"), { room: "hall 3" });
  deepStrictEqual(parseLabels("room=hall 3 b a = 1, gpu"), { room: "hall 3 b", a: "1", gpu: "" });
  deepStrictEqual(parseLabels('room="hall 2, left"'), { room: "hall 2, left" });
  for (
    const [text, words] of [["=x", /needs a name/], ["a=1 a=2", /two values/], [
      'a="x y',
      /closing quote/,
    ]] as const
  ) {
    match(String(parseLabels(text)), words);
  }
});

Deno.test("planCalls() takes down at most one control plane per cluster", async () => {
  const agreeing = createApi(async function* () {
    yield new Uint8Array();
  });
  const role = "control plane";
  const rows = [
    rowOf("a", { role }),
    rowOf("b", { role }),
    rowOf("c"),
    rowOf("d", { role, cluster: "other" }),
  ];
  for (const verb of ["Reboot", "Shut down", "Remove from cluster", "Release"] as const) {
    const { steps, skipped } = await planCalls(agreeing, verb, rows, {});
    deepStrictEqual(steps.map((step) => / ([a-d])\b/.exec(titleOf(step))?.[1]), ["a", "c", "d"]);
    match(String(skipped), /^b: .*quorum$/);
  }
});

Deno.test("planCalls() names the owner before a machine leaves its cluster", async () => {
  const api = createApi(async function* (method, bytes) {
    const { input, output } = ChangeSetService.method.owners;
    const changes = method.endsWith("Owners") ? fromBinary(input, bytes).changes : [];
    yield toBinary(
      output,
      create(output, { warnings: changes.map(({ ref }) => `git: ${ref?.id}`) }),
    );
  });
  const row = rowOf("a");
  for (const verb of ["Replace", "Remove from cluster", "Reboot"] as const) {
    const { notes } = await planCalls(api, verb, [row], {});
    deepStrictEqual(notes, verb === "Reboot" ? [] : [`git: ${row.id}`]);
  }
});

Deno.test("findOverride() offers the flag that the server accepts, whatever its refusal says", async () => {
  const offer = async (accepted: string, ...ids: string[]): Promise<string | undefined> => {
    const api = createApi(async function* (_method, bytes) {
      const { now, force } = fromBinary(PowerRequestSchema, bytes);
      if (accepted === "now" ? now || force : accepted === "force" && force) yield new Uint8Array();
      else throw new CodedError("failedPrecondition", "Paused: do not use --now or --force");
    });
    const rows = ids.map((id) => rowOf(id));
    return await findOverride(api, "Reboot", rows, await planCalls(api, "Reboot", rows, {}));
  };
  strictEqual(await offer("now", "a", "b"), "now");
  strictEqual(await offer("force", "a"), "force");
  strictEqual(await offer("force", "a", "b"), undefined);
  strictEqual(await offer("neither", "a"), undefined);
});
