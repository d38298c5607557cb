// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok } from "node:assert/strict";
import { CodedError, type ErrorCode } from "../../../lib/base/errors.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { type Api, createApi } from "../connection/api.ts";
import { applyPreviewedPlan } from "./apply.ts";
import { computePreview, isSamePreview, wordsToType } from "./preview_result.ts";
import type { Plan } from "./proposal.ts";
import { call, creation } from "./steps.ts";
import { create } from "@bufbuild/protobuf";
import { ActionSchema, Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";

const api = createApi(() => {
  throw new Error("These steps need no server");
});

async function run(
  scripted: readonly (ErrorCode | "ok" | "stop")[],
  independent: boolean,
): Promise<string> {
  const end = new AbortController();
  const steps = scripted.map((behavior) =>
    call(behavior, () => {
      if (behavior === "stop") end.abort();
      return behavior === "ok" || behavior === "stop"
        ? Promise.resolve()
        : Promise.reject(new CodedError(behavior, ""));
    })
  );
  const outcomes = await applyPreviewedPlan(
    api,
    await computePreview(api, { steps, independent }),
    end.signal,
    () => {},
  );
  return outcomes.map(({ status }) => status).join(" ");
}

Deno.test("applyPreviewedPlan() reports applied, refused, unknown and unattempted steps", async () => {
  deepStrictEqual(await run(["ok", "invalidArgument", "ok"], false), "made refused untried");
  deepStrictEqual(
    await run(["permissionDenied", "unavailable", "ok", "ok", "ok", "ok"], true),
    "refused unknown made made made made",
  );
  deepStrictEqual(await run(["ok", "stop", "ok"], true), "made made untried");
});

Deno.test("wordsToType() asks for the name on data loss, and for the count from 20 items", async () => {
  const cases = [[19, "reboot", []], [20, undefined, ["20"]], [1, "dataLoss", ["prod"]], [
    30,
    "dataLoss",
    ["prod", "30"],
  ]] as const;
  for (const [count, weight, words] of cases) {
    deepStrictEqual(
      wordsToType(await computePreview(api, { steps: [], name: "prod", count, weight })),
      words,
    );
  }
});

Deno.test("isSamePreview() detects effects that the confirmed preview did not show", async () => {
  const blank = await computePreview(api, { steps: [] });
  const steps = [call("Wipe a", () => Promise.resolve())];
  const deleting = (data: string): Plan => {
    const { after: before, ...step } = creation(ConfigPatch, "a", { spec: { data } });
    return { steps: before ? [{ ...step, before }] : [] };
  };
  const cases: [Plan, Plan, boolean][] = [
    [{ steps, notes: ['it leaves "test"'] }, { steps, notes: ['it leaves "prod"'] }, false],
    [{ steps, command: "wipe 1" }, { steps, command: "wipe 2" }, false],
    [deleting("seen"), deleting("edited since"), false],
    [deleting("seen"), deleting("seen"), true],
    [{ steps, notes: ["a"], basis: [] }, { steps, notes: ["b"], basis: [] }, true],
  ];
  deepStrictEqual(
    cases.map(([shown, plan]) => isSamePreview({ ...blank, plan: shown }, { ...blank, plan })),
    cases.map(([, , isSame]) => isSame),
  );
});

Deno.test("an edited size is written only if it wipes the machines of its preview", async () => {
  const wiping = (id: string) => ({
    actions: [create(ActionSchema, { weight: Weight.DATA_LOSS, machines: [id] })],
  });
  const [from, to] = [2, 1].map((machineCount) =>
    creation(MachineSet, "w", { spec: { machineAllocation: { machineCount } } })
  );
  ok(from?.after && to);
  const plan = { steps: [{ ...to, before: from.after }] };
  const shown = { ...await computePreview(api, { steps: [] }), plan, ...wiping("a") };
  deepStrictEqual(isSamePreview(shown, { ...shown, ...wiping("b") }), false);
  const applied: string[] = [];
  for (const id of ["a", "b"]) {
    const client = () => ({
      plan: () => ({ preview: wiping(id), fingerprint: id }),
      apply: ({ fingerprint }: { fingerprint: string }) => applied.push(fingerprint),
    });
    for (const each of [shown, { ...shown, actions: [] }]) {
      const [outcome] = await applyPreviewedPlan(
        { client } as unknown as Api,
        each,
        AbortSignal.any([]),
        () => {},
      );
      if (id === "b" || each !== shown) match(String(outcome?.error), /would wipe other machines/);
    }
  }
  deepStrictEqual(applied, ["a"]);
});
