// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { messageOf } from "../../../lib/base/reason.ts";
import { fakeResource, type SpecInit } from "../../../lib/cosi/testing.ts";
import { GateState, SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { MachineStatusSpecSchema } from "../../../proto/gen/talos/resource/runtime_pb.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { isAddedField } from "../../../resources/yaml_spec.ts";
import type { SlotState } from "../../safety/guards/slot_state.ts";
import { planApply } from "./apply_plan.ts";
import type { ApplyFacts } from "./apply_steps.ts";
import { applying, DATA, FACTS, ID, MACHINE, SHA256, TURN } from "./testing_plan.ts";

function applied(spec: { clusterMachineConfigSha256: string; lastConfigError?: string }) {
  return fakeResource(ClusterMachineConfigStatus, ID, {
    clusterMachineConfigVersion: "7",
    appliedInBoot: "boot-1",
    ...spec,
  });
}

/** The fields that track a change, if they are set. The hashes describe the configuration itself. */
function progressOf(spec: SpecInit<typeof ClusterMachineConfigStatus>) {
  const { fields } = ClusterMachineConfigStatus.schema;
  const names = fields.filter(isAddedField).map(({ localName }) => localName)
    .filter((name) => !name.startsWith("secretHashes"));
  return Object.fromEntries(
    Object.entries(spec).filter(([key, set]) => set && `${set}` && names.includes(key)),
  );
}

Deno.test("planApply() records a configuration before it applies it", () => {
  for (const current of [undefined, applied({ clusterMachineConfigSha256: "old" })]) {
    const stage = Stage.MACHINE_STAGE_RUNNING;
    const live = create(MachineStatusSpecSchema, { stage, status: { ready: true } });
    const facts = { ...FACTS, current, boot: "boot-2", stage, live };
    const plan = planApply(MACHINE, facts);
    strictEqual(plan.kind, "write");
    if (plan.kind !== "write") return;
    strictEqual(plan.action?.kind, current === undefined ? undefined : "try");
    strictEqual(plan.spec.clusterMachineConfigSha256 ?? "", current === undefined ? "" : "old");
    deepStrictEqual(progressOf(plan.spec), {
      appliedInBoot: "boot-2",
      applyingSha256: SHA256,
      ...(current === undefined ? {} : { gate: GateState.PENDING, isRebootUnsent: true }),
    });
  }
});

Deno.test("planApply() records an upgrade before it sends a change that has waited", () => {
  const spec = { clusterMachineConfigSha256: "old", talosVersion: "v1.14.9" };
  const status = fakeResource(MachineStatus, ID, { talosVersion: "v1.15.0" });
  const plan = planApply(MACHINE, { ...FACTS, current: applied(spec), status });
  ok(plan.kind === "write");
  deepStrictEqual([plan.spec.talosVersion, plan.spec.applyingSha256], ["v1.15.0", ""]);
});

Deno.test("planApply() applies the old configuration again over one that may have arrived", () => {
  const current = applying("new", { clusterMachineConfigSha256: SHA256 });
  const facts = { ...FACTS, current, stage: Stage.MACHINE_STAGE_RUNNING };
  const first = planApply(MACHINE, facts);
  strictEqual(first.kind === "write" && first.spec.applyingSha256, SHA256);
  const second = planApply(MACHINE, {
    ...facts,
    current: applying(SHA256, { clusterMachineConfigSha256: SHA256 }),
  });
  strictEqual(second.kind === "write" && second.action?.kind, "apply");
});

Deno.test("planApply() goes on with a machine that rebooted and has no configuration yet", () => {
  const refused = applied({ clusterMachineConfigSha256: "", lastConfigError: "bad disk" });
  const config = fakeResource(ClusterMachineConfig, ID, { data: DATA }, { version: 8 });
  for (const facts of [{ current: applying(SHA256) }, { current: refused, config }]) {
    const plan = planApply(MACHINE, { ...FACTS, ...facts, boot: "boot-2" });
    strictEqual(plan.kind, "write");
    if (plan.kind !== "write") return;
    deepStrictEqual(progressOf(plan.spec), { appliedInBoot: "boot-2", applyingSha256: SHA256 });
  }
});

Deno.test("planApply() applies to a machine in maintenance and remembers the boot", () => {
  const plan = planApply(MACHINE, { ...FACTS, current: applying(SHA256) });
  strictEqual(plan.kind, "write");
  if (plan.kind !== "write") return;
  deepStrictEqual(plan.action, {
    kind: "apply",
    target: FACTS.target,
    config: DATA,
    previous: { clusterMachineConfigSha256: "", redactedCurrentMachineConfig: "" },
    isFirst: true,
  });
  deepStrictEqual(progressOf(plan.spec), { appliedInBoot: "boot-1", setsNodeLabels: true });
  strictEqual(plan.spec.clusterMachineConfigSha256, SHA256);
});

Deno.test("planApply() applies nothing that is applied, in whatever boot", () => {
  for (const boot of ["boot-1", "boot-2"]) {
    const current = applied({ clusterMachineConfigSha256: SHA256 });
    const plan = planApply(MACHINE, {
      ...FACTS,
      boot,
      current,
      stage: Stage.MACHINE_STAGE_RUNNING,
    });
    strictEqual(plan.kind, "write");
    if (plan.kind !== "write") return;
    strictEqual(plan.action, undefined);
    deepStrictEqual(progressOf(plan.spec), { appliedInBoot: "boot-1", returnedSlot: 7n });
  }
});

Deno.test("planApply() applies a changed configuration to a machine that runs", () => {
  const current = applying(SHA256, { clusterMachineConfigSha256: "old" });
  const plan = planApply(MACHINE, { ...FACTS, current, stage: Stage.MACHINE_STAGE_RUNNING });
  strictEqual(plan.kind === "write" && plan.action?.kind, "apply");
});

Deno.test("planApply() never reconfigures a machine that lost its configuration", () => {
  for (const clusterMachineConfigSha256 of [SHA256, "old"]) {
    const current = applied({ clusterMachineConfigSha256 });
    const plan = planApply(MACHINE, { ...FACTS, current, boot: "boot-2" });
    strictEqual("action" in plan && plan.action !== undefined, false);
    const reason = plan.kind === "wait"
      ? plan.reason
      : plan.kind === "write"
      ? plan.waiting
      : undefined;
    strictEqual(messageOf(reason).includes("although it was configured"), true);
  }
});

Deno.test("planApply() does not repeat a configuration that was refused", () => {
  const current = applied({ clusterMachineConfigSha256: "", lastConfigError: "bad disk" });
  const plan = planApply(MACHINE, { ...FACTS, current });
  strictEqual(plan.kind, "write");
  if (plan.kind !== "write") return;
  strictEqual(plan.action, undefined);
  deepStrictEqual(plan.waiting, ConfigReason.InvalidConfig("bad disk"));
});

Deno.test("planApply() tries again when a refused configuration has changed", () => {
  const current = applied({ clusterMachineConfigSha256: "", lastConfigError: "bad disk" });
  const config = fakeResource(ClusterMachineConfig, ID, { data: DATA }, { version: 8 });
  const plan = planApply(MACHINE, { ...FACTS, current, config });
  strictEqual(plan.kind === "write" && plan.spec.applyingSha256, SHA256);
});

Deno.test("planApply() waits for missing inputs and reports the reason", () => {
  const cases: readonly (readonly [Partial<ApplyFacts>, RegExp])[] = [
    [{ config: undefined }, /waiting for the machine's configuration/],
    [{ isConnected: false }, /not connected/],
    [{ target: undefined }, /not connected/],
    // A maintenance event may be outdated, so the stage is unknown without a session.
    [{ stage: undefined }, /API is unreachable/],
  ];
  for (const [missing, reason] of cases) {
    const plan = planApply(MACHINE, { ...FACTS, ...missing });
    strictEqual(plan.kind, "wait");
    if (plan.kind === "wait") strictEqual(reason.test(messageOf(plan.reason)), true);
  }
});

/** Why a running machine does not get its new configuration, and its slot request. */
const QUEUED: readonly (readonly [Partial<SlotState>, RegExp, SlotRequest | undefined])[] = [
  [{ slot: undefined }, /waiting for a rollout slot/, SlotRequest.HEALTHY],
  [
    { slot: undefined, blocker: RolloutReason.WaitingForRolloutSlot(["x"]) },
    /x must finish first/,
    SlotRequest.HEALTHY,
  ],
  [{ machineLock: RolloutReason.MachineLocked() }, /the machine is locked/, undefined],
  [{ clusterLock: RolloutReason.ClusterLocked() }, /the cluster is locked/, undefined],
];

Deno.test("planApply() applies nothing to a running machine without a rollout slot", () => {
  const live = create(MachineStatusSpecSchema, {
    stage: Stage.MACHINE_STAGE_RUNNING,
    status: { ready: true },
  });
  const states = [
    applied({ clusterMachineConfigSha256: "old" }),
    applying(SHA256, { clusterMachineConfigSha256: "old" }),
  ];
  for (const [slotState, reason, wants] of QUEUED) {
    for (const current of states) {
      const facts = {
        ...FACTS,
        current,
        live,
        stage: live.stage,
        slotState: { ...TURN, ...slotState },
      };
      const plan = planApply(MACHINE, facts);
      strictEqual(plan.kind, "write");
      if (plan.kind !== "write") return;
      strictEqual(plan.action, undefined);
      match(messageOf(plan.waiting), reason);
      strictEqual(plan.spec.slotRequest, wants ?? SlotRequest.NONE);
    }
  }
});

Deno.test("planApply() gives a locked machine its first configuration, but none of a locked cluster", () => {
  const current = applying(SHA256);
  const entry = (slotState: Partial<SlotState>) =>
    planApply(MACHINE, {
      ...FACTS,
      current,
      slotState: { ...TURN, slot: undefined, ...slotState },
    });
  const locked = entry({ machineLock: RolloutReason.MachineLocked() });
  strictEqual(locked.kind === "write" && locked.action?.kind, "apply");
  const held = entry({ clusterLock: RolloutReason.ClusterLocked() });
  strictEqual(held.kind === "write" && held.action, undefined);
});

Deno.test("planApply() requests no slot for a change that was reverted while queued", () => {
  const current = fakeResource(ClusterMachineConfigStatus, ID, {
    clusterMachineConfigSha256: SHA256,
    slotRequest: SlotRequest.HEALTHY,
  });
  const slotState = { ...TURN, slot: undefined };
  const plan = planApply(MACHINE, {
    ...FACTS,
    current,
    slotState,
    stage: Stage.MACHINE_STAGE_RUNNING,
  });
  deepStrictEqual(plan.kind === "write" && progressOf(plan.spec), {});
});

Deno.test("planApply() does not use try mode for a first configuration whose reply was lost", () => {
  const text = "version: v1alpha1\nmachine: {network: {nameservers: [192.0.2.1]}}\n";
  const config = fakeResource(ClusterMachineConfig, ID, { data: new TextEncoder().encode(text) });
  const actions = ["", "old"].map((clusterMachineConfigSha256) => {
    const sha256 = createHash("sha256").update(text).digest("hex");
    const current = applying(sha256, { clusterMachineConfigSha256 });
    const plan = planApply(MACHINE, {
      ...FACTS,
      config,
      current,
      stage: Stage.MACHINE_STAGE_RUNNING,
    });
    return plan.kind === "write" && plan.action?.kind;
  });
  // That action reads the machine's configuration first, and does not apply an equal one.
  deepStrictEqual(actions, ["apply", undefined]);
});
