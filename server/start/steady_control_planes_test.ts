// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import type { ObservedPod } from "../../adapters/kubernetes/observed.ts";
import { steadyControlPlanes } from "./steady_control_planes.ts";

const POD: ObservedPod = { node: "a", app: "kube-apiserver", version: "1.34.1", isReady: true };

Deno.test("control planes are steady only on unchanged, healthy watches, without a proxy client", () => {
  const world = { nowMs: 0, pods: [POD] as ObservedPod[] | string, isNodeReady: true };
  const planes = steadyControlPlanes({
    look: () =>
      typeof world.pods === "string" ? { error: world.pods } : { nodes: [], pods: world.pods },
    findNode: (_id, name) => (
      { name, version: "", isReady: world.isNodeReady, silentSinceMs: undefined, skipsAudit: false }
    ),
  }, { nowMs: () => world.nowMs });
  const askTwice = (change: Partial<typeof world>, count = 1): boolean[] => {
    Object.assign(world, change);
    return [planes.isSteady("c", count), planes.isSteady("c", count)];
  };

  deepStrictEqual(askTwice({}), [false, true]);
  deepStrictEqual(askTwice({}, 2), [false, false]);
  deepStrictEqual(askTwice({ isNodeReady: false }), [false, false]);
  deepStrictEqual(askTwice({ isNodeReady: true, pods: "the watch is broken" }), [false, false]);
  deepStrictEqual(askTwice({ pods: [{ ...POD, isReady: false }] }), [false, false]);
  deepStrictEqual(askTwice({ pods: [{ ...POD }] }), [false, true]);
  planes.noteUse("c");
  deepStrictEqual(askTwice({ nowMs: 59_000 }), [false, false]);
  deepStrictEqual(askTwice({ nowMs: 60_000 }), [true, true]);
});
