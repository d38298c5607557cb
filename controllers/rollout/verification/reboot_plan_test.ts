// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { Probe_Result as Result, ProbeSchema } from "../../../proto/gen/batuta/verification_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { RebootVerification } from "../../../resources/config/config_verification.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { admitReboot, planRebootVerification, type RebootFacts } from "./reboot_plan.ts";

Deno.test("an upgrade waits for its baseline, and a failed probe outlasts the upgrade", () => {
  let facts: RebootFacts = {
    current: undefined,
    disruption: fakeResource(MachineDisruption, "m", {
      id: "1",
      step: Step.READY,
      purpose: Purpose.UPGRADE,
    }),
    applied: fakeResource(ClusterMachineConfigStatus, "m", {
      redactedCurrentMachineConfig: "version: v1alpha1\ncluster: {controlPlane: {endpoint: a}}\n",
    }),
    boot: "first",
    isReady: true,
    isUpgraded: false,
    isFirstOfSet: true,
    skipped: [],
  };
  const actions = new Set<string>();
  const settle = (changes: Partial<RebootFacts>, result: Result) => {
    facts = { ...facts, ...changes };
    for (let round = 0; round < 5; round++) {
      const plan = planRebootVerification(fakeResource(ClusterMachine, "m", {}), facts);
      if (plan.kind !== "write") return admitReboot(facts = { ...facts, current: undefined });
      const [spec, kind] = [{ ...create(RebootVerification.schema, plan.spec) }, plan.action?.kind];
      if (kind !== undefined) actions.add(kind);
      if (kind === "list") spec.probes = [create(ProbeSchema, { kind: "network", test: "pod" })];
      else if (kind === "cleanUp") spec.hasObjects = false;
      else if (kind) spec.probes = spec.probes.map((probe) => ({ ...probe, [kind]: result }));
      facts = { ...facts, current: fakeResource(RebootVerification, "m", spec) };
    }
    return admitReboot(facts);
  };
  strictEqual(admitReboot(facts).baselineWait?.code, "WaitingForRebootBaseline");
  strictEqual(settle({}, Result.PASSED).baselineWait, undefined);
  for (const changes of [{ boot: "second", isUpgraded: true }, { disruption: undefined }]) {
    match(settle(changes, Result.FAILED).unverified ?? "", /^probe "network"/);
  }
  deepStrictEqual(settle({}, Result.PASSED), {});
  deepStrictEqual([facts.current, [...actions]], [undefined, [
    "list",
    "baseline",
    "result",
    "cleanUp",
  ]]);
});
