// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { refOf } from "../../../lib/cosi/resource.ts";
import { startHarness } from "../../../lib/cosi/testing.ts";
import { decoded, listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { fakeEtcd } from "../../safety/etcd/testing.ts";
import { type HealthReader } from "./gate.ts";
import {
  createRunningMachine,
  fakeComponents,
  HEALTHY_KUBERNETES,
} from "../../safety/evidence/testing.ts";
import { createStabilityCheck } from "./preflight.ts";

/** Checks a worker once a second. Its watches always show it as healthy. */
async function run(isSilent: (second: number) => boolean, changeAt = (_second: number) => "a") {
  await using harness = startHarness();
  await createRunningMachine(harness, "m");
  await harness.create(ClusterMachine, "m", {});
  const state = await harness.state();
  const reader: HealthReader = {
    find: (type, key) => peekResource(state, type, key),
    get: async (type, key) => decoded(type, await state.get(refOf(type, key))),
    list: (type, selection) => listResources(state, type, selection?.labels),
  };
  const asked: number[] = [];
  let second = 0;
  const check = createStabilityCheck({
    clock: { nowMs: () => second * 1_000 },
    kubernetes: HEALTHY_KUBERNETES,
    talos: {
      ...fakeEtcd("m"),
      readComponents: (_target, _isControlPlane, { maxAgeMs } = {}) => {
        if (!maxAgeMs) asked.push(second);
        return !maxAgeMs && isSilent(second)
          ? Promise.reject(new Error("no answer"))
          : Promise.resolve(fakeComponents(false));
      },
    },
  });
  const { signal } = new AbortController();
  for (; second < 60; second++) {
    if ((await check("m", { call: changeAt(second) }, reader, signal)).verdict.isPassed) break;
  }
  return { passedAt: second < 60 ? second : undefined, asked };
}

Deno.test("a machine is asked only when its stabilization period begins and ends", async () => {
  deepStrictEqual(await run(() => false), { passedAt: 10, asked: [0, 10] });
  deepStrictEqual(await run(() => false, (second) => second < 4 ? "a" : "b"), {
    passedAt: 14,
    asked: [0, 4, 14],
  });
});

Deno.test("a machine whose connection dies silently does not pass", async () => {
  strictEqual((await run((second) => second > 2)).passedAt, undefined);
});
