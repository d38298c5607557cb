// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual } from "node:assert/strict";
import { StagedUpgradeSpecSchema } from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import type { Api } from "../../core/connection/api.ts";
import { isWrite } from "../../core/preview/steps.ts";
import { upgradeControl } from "./upgrade_proposals.ts";

Deno.test("a page that shows a wave for approval approves no other one", async () => {
  const wave = (finishedMs: number, approvedBy = "") => ({ finishedMs, approvedBy });
  const specOf = (needsApproval: boolean, ...waves: ReturnType<typeof wave>[]) =>
    create(StagedUpgradeSpecSchema, { needsApproval, waves });
  const shown = specOf(true, wave(1), wave(0), wave(0));
  const requests: unknown[] = [];
  const planAt = async (spec: typeof shown, verb: "Approve" | "Continue" = "Approve") => {
    const client = () => ({
      list: () => Promise.resolve({ upgrades: [{ spec }] }),
      approve: (request: unknown) => Promise.resolve(requests.push(request)),
    });
    const api = { client } as unknown as Api;
    const { steps, problems } = await upgradeControl(verb, { name: "u", spec: shown }).plan(api);
    for (const step of steps) if (!isWrite(step)) await step.run(api);
    return problems;
  };
  const approved = ["ann has already approved wave 2."];
  deepStrictEqual(await planAt(specOf(false, wave(1), wave(0, "ann"), wave(0))), approved);
  const later = specOf(true, wave(1), wave(2, "ann"), wave(0));
  deepStrictEqual(await planAt(later), approved);
  deepStrictEqual(await planAt(later, "Continue"), ["Wave 2 is no longer the next one."]);
  deepStrictEqual([await planAt(shown), requests], [undefined, [{ name: "u", wave: 2 }]]);
});
