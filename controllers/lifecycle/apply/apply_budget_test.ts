// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { MachineDisruptionSpec_Step as Step } from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineSlotSchema } from "../../../proto/gen/batuta/rollout_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { fakeTarget } from "../../safety/etcd/testing.ts";
import { liveStatus } from "../../safety/evidence/testing.ts";
import { planApply } from "./apply_plan.ts";
import type { ApplyFacts } from "./apply_steps.ts";

const DATA = new TextEncoder().encode("version: v1alpha1\n");

/** A slot holder whose dry run has announced a reboot. */
const FACTS: ApplyFacts = {
  config: fakeResource(ClusterMachineConfig, "m", { data: DATA }),
  current: fakeResource(ClusterMachineConfigStatus, "m", {
    clusterMachineConfigSha256: "old",
    applyingSha256: createHash("sha256").update(DATA).digest("hex"),
    appliedInBoot: "1",
    preRebootBootId: "1",
    gate: GateState.PENDING,
    disruptionTicket: "t",
  }),
  status: undefined,
  boot: "1",
  isConnected: true,
  stage: liveStatus(true).stage,
  removal: undefined,
  live: liveStatus(true),
  slotState: {
    slot: create(MachineSlotSchema, { machine: "m" }),
    others: [],
    joinsEtcd: false,
    clusterLock: undefined,
    machineLock: undefined,
  },
  nowMs: 0,
  target: fakeTarget("m"),
};

Deno.test("planApply() reboots a machine only when its disruption is ready for the change", () => {
  const cases = [[Step.READY, "t", "apply"], [Step.READY, "other"], [Step.DRAIN, "t"]] as const;
  for (const [step, ticket, expected] of cases) {
    const disruption = create(MachineDisruption.schema, {
      step,
      tickets: [ticket],
      reasonCode: "DrainingNode",
    });
    const plan = planApply(fakeResource(ClusterMachine, "m", {}), { ...FACTS, disruption });
    strictEqual(plan.kind === "write" ? plan.action?.kind : undefined, expected);
  }
});

Deno.test("planApply() lets a node back into service when a risk appears during its drain", () => {
  const spec = create(ClusterMachineConfigStatus.schema, FACTS.current?.spec);
  const plan = planApply(fakeResource(ClusterMachine, "m", {}), {
    ...FACTS,
    current: fakeResource(ClusterMachineConfigStatus, "m", { ...spec, isRebootUnsent: true }),
    riskHold: RiskReason.ConfigDrift("changed"),
  });
  strictEqual(plan.kind === "write" && plan.spec.disruptionTicket, "");
});
