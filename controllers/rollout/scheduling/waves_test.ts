// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { deepStrictEqual, notStrictEqual, strictEqual } from "node:assert/strict";
import { SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { type MachineSlot, MachineSlotSchema } from "../../../proto/gen/batuta/rollout_pb.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  type ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { changedSettings } from "../../../talos/config/effects/settings.ts";
import { candidatesOf, type Regression, type SlotMember } from "./slot_queue.ts";
import { parseContract } from "../../../talos/config/contract.ts";
import { withBootSettings } from "../../../talos/config/generate/without_server.ts";
import { findWaveChange, waveChangeOf } from "./wave_change.ts";
import { countWaves, waveLimit } from "./waves.ts";

function changeOf(before: string, after: string) {
  const configOf = (fields: string) => `version: v1alpha1\nmachine: {${fields}}`;
  return waveChangeOf(changedSettings(configOf(before), configOf(after)));
}

Deno.test("waveChangeOf() lets only inert changes grow freely, and no reboot or eviction at all", () => {
  deepStrictEqual(
    [
      "nodeLabels: {a: b}",
      "nodeLabels: {a: b}, sysctls: {a: b}",
      "kubelet: {extraArgs: {v: '2'}}",
      "env: {A: b}",
      "nodeTaints: {a: 'b:NoExecute'}",
    ].map((fields) => changeOf("", fields)?.isInert),
    [true, false, false, undefined, undefined],
  );
});

Deno.test("waveChangeOf() gives a new label one key, whatever labels a machine has", () => {
  const { key } = changeOf("", "nodeLabels: {team: a}") ?? {};
  strictEqual(changeOf("nodeLabels: {rack: b}", "nodeLabels: {rack: b, team: a}")?.key, key);
  notStrictEqual(changeOf("", "nodeLabels: {team: b}")?.key, key);
  strictEqual(changeOf("nodeLabels: {team: a}", "")?.reverts, key);
});

Deno.test("countWaves() counts waves that double, up to a tenth unless the change is inert", () => {
  deepStrictEqual([100, 1000].map((size) => countWaves(size, waveLimit(size, true))), [7, 10]);
  deepStrictEqual([9, 100].map((size) => countWaves(size, waveLimit(size, false))), [9, 13]);
});

function slotOf(
  number: number,
  size: number,
  afterNumber: number,
  more: Partial<MachineSlot> = {},
) {
  const wave = { change: "label", configVersion: "2", size, afterNumber: BigInt(afterNumber) };
  const slot = { machine: `w${number}`, number: BigInt(number), wasWell: true, wave };
  return { ...create(MachineSlotSchema, slot), ...more };
}

const PASSED = [slotOf(1, 1, 0), slotOf(2, 2, 1), slotOf(3, 2, 1)];

/** How many of 30 workers get a slot. */
function count(
  changed: MachineSlot[],
  slots: MachineSlot[] = [],
  members: Record<string, Partial<SlotMember>> = {},
  isInert = true,
  regressions: Regression[] = [],
): number {
  return candidatesOf({
    members: Array.from({ length: 30 }, (_, at) => `w${at + 1}`).map((id) => {
      const isUpToDate = changed.some(({ machine }) => machine === id);
      return {
        id,
        slotRequest: isUpToDate ? undefined : SlotRequest.HEALTHY,
        returned: undefined,
        isSkipped: false,
        isConnected: true,
        isLeaving: false,
        isUpToDate,
        configVersion: "2",
        findChange: () => ({ key: "label", isInert }),
        ...members[id],
      };
    }),
    current: { slots, changed, reason: "", lastNumber: BigInt(changed.length + slots.length) },
    regressions,
    limit: 1,
    etcd: undefined,
    nowMs: 0,
  }).length;
}

Deno.test("a wave grows only by healthy workers that run the same change", () => {
  strictEqual(count(PASSED), 4);
  for (const w1 of [{ isConnected: false }, { isUpToDate: false }, { configVersion: "3" }]) {
    strictEqual(count(PASSED, [], { w1 }), 3);
  }
  strictEqual(count([slotOf(1, 1, 0, { wasWell: false })]), 1);
  strictEqual(
    count(PASSED, [], { w4: { findChange: () => ({ key: "other", isInert: true }) } }),
    1,
  );
});

Deno.test("a wave fills up to its size, which its own workers do not enlarge", () => {
  strictEqual(count(PASSED, [slotOf(4, 3, 3)], {}, false), 2);
  strictEqual(count([...PASSED, slotOf(4, 4, 3)], [slotOf(5, 4, 3)]), 2);
  strictEqual(count([...PASSED, ...[4, 5, 6].map((at) => slotOf(at, 4, 3))], [slotOf(7, 4, 3)]), 0);
  strictEqual(count(PASSED, [slotOf(4, 4, 3, { wave: undefined })]), 0);
});

Deno.test("a wave closes when one of its workers has not passed, or lags behind another", () => {
  const [changed, holder] = [[...PASSED, slotOf(4, 4, 3)], slotOf(5, 4, 3)];
  for (const w4 of [{ isConnected: false }, { isUpToDate: false }]) {
    strictEqual(count(changed, [holder], { w4 }), 0);
  }
  strictEqual(count(changed, [holder], { w1: { isConnected: false } }), 0);
  strictEqual(count(changed, [{ ...holder, since: timestampFromMs(-20_000) }]), 0);
});

Deno.test("the rollout goes on one worker at a time after it has lost one", () => {
  strictEqual(count(PASSED, [slotOf(4, 4, 3)], { w4: { isSkipped: true } }), 1);
});

Deno.test("workers that broke after they had passed get a revert at once, but no other change", () => {
  const findings = [{ check: "node", message: "the Node is not ready" }] as const;
  const regressions = PASSED.map(({ machine }) => ({ machine, change: "", findings }));
  const countFor = (reverts: string, isBroken: boolean): number => {
    const findChange = () => ({ key: "next", reverts, isInert: true });
    const member = { slotRequest: SlotRequest.UNHEALTHY, isBroken, findChange };
    return count(PASSED, [], { w1: member, w2: member, w3: member }, true, regressions);
  };
  deepStrictEqual([countFor("label", true), countFor("other", true), countFor("label", false)], [
    3,
    1,
    1,
  ]);
});

Deno.test("findWaveChange() allows no wave for drift whose settings are partly unknown", () => {
  const text = "version: v1alpha1\nmachine: {}";
  const isWave = (isPartial: boolean): boolean => {
    const config = { metadata: {}, spec: { data: new TextEncoder().encode(text) } };
    const fields = { redactedCurrentMachineConfig: text, drift: { isPartial } };
    const status = { spec: create(ClusterMachineConfigStatus.schema, fields) };
    return findWaveChange(
      config as Resource<typeof ClusterMachineConfig>,
      status as Resource<typeof ClusterMachineConfigStatus>,
    ) !== undefined;
  };
  deepStrictEqual([isWave(false), isWave(true)], [true, false]);
});

Deno.test("waveChangeOf() counts both steps of a worker's new endpoint as one change", () => {
  const old =
    "version: v1alpha1\nmachine: {type: worker, features: {kubePrism: {enabled: true, port: 7445}}}\n" +
    'cluster: {controlPlane: {endpoint: "https://[fd00::1]:1"}}\n';
  for (const contract of ["v1.11", "v1.14"]) {
    const [first = "", second = ""] = [false, true].map((usesName) =>
      withBootSettings(
        old,
        parseContract(contract),
        { addresses: ["192.0.2.1"], usesName },
      )
    );
    const steps = [changedSettings(old, first), changedSettings(first, second)].map(waveChangeOf);
    deepStrictEqual(steps.map((step) => [step?.key, step?.isInert]), [
      [steps[0]?.key, false],
      [steps[0]?.key, false],
    ]);
  }
});

Deno.test("waves grow tenfold only if no part of the change has an impact", () => {
  const wavesOf = (fields: string): number =>
    countWaves(1_000, Infinity, changeOf("", fields)?.impact);
  strictEqual(wavesOf("nodeLabels: {a: b}"), 4);
  for (
    const other of ["nodeTaints: {a: 'b:NoSchedule'}", "acceptedCAs: [{crt: YQ==}]", "future: 1"]
  ) {
    strictEqual(wavesOf(`nodeLabels: {a: b}, ${other}`), 10);
  }
  strictEqual(wavesOf(""), 10);
});
