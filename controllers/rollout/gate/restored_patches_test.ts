// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual } from "node:assert/strict";
import {
  AppliedPatchesSpecSchema,
  HealthGateFailureSpecSchema,
} from "../../../proto/gen/batuta/incident_pb.ts";
import { hasHadGoodPatches, type RestoredFacts } from "./restored_patches.ts";

const failureOf = (...ids: string[]) =>
  create(HealthGateFailureSpecSchema, {
    since: { seconds: 1n },
    patches: ids.map((id) => ({ id })),
  });
const patchesOf = (text: string) =>
  create(AppliedPatchesSpecSchema, {
    passed: { ids: ["a"], texts: ["good"] },
    pending: { ids: ["a"], texts: [text] },
  });

Deno.test("only three minutes with its last good patches clear a machine of an application's fault", () => {
  const restored = {
    failure: failureOf("a"),
    patches: patchesOf("good"),
    changedMs: 60_000,
    nowMs: 240_000,
  };
  const cases: Readonly<Record<string, Partial<RestoredFacts>>> = {
    "restored": {},
    "just restored": { nowMs: 239_000 },
    "another attempt": { patches: patchesOf("other") },
    "no patch has failed": { failure: failureOf() },
    "the change that has failed": { changedMs: 1_000 },
    "unknown patches": { patches: undefined },
  };
  const cleared = Object.entries(cases)
    .filter(([, facts]) => hasHadGoodPatches({ ...restored, ...facts })).map(([name]) => name);
  deepStrictEqual(cleared, ["restored"]);
});
