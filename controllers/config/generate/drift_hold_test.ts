// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { createHash } from "node:crypto";
import { createReader } from "../../../lib/cosi/engine/state_reader.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { RotationStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { applyPatches } from "../../../talos/config/patch/patch.ts";
import { readConfigRisks } from "../../safety/config_risk/machine_facts.ts";
import { findRiskHold } from "../../safety/risk_decision.ts";
import { redactedText } from "../config_text.ts";
import { compareRunning } from "../../lifecycle/apply/drift.ts";
import { generateMember, type MemberInputs, secretsAt, textOf } from "./testing_member.ts";

/** A change of the generator's inputs, or a sysctl value that another tool sets. */
type Step = MemberInputs | string;

const PATCH = { texts: ["machine: {nodeLabels: {a: b}}"] };
const RENEWAL = { joinToken: "renewed" };
const UPGRADE = { components: { versions: { kubelet: "1.34.2" }, known: ["1.34.1", "1.34.2"] } };

/** Whether the last configuration waits. */
async function holdsAfter(...steps: Step[]): Promise<boolean> {
  let inputs: MemberInputs = { cluster: fakeResource(Cluster, "c", {}) };
  const applied = generateMember(inputs);
  let current = applied;
  let status = fakeResource(ClusterMachineConfigStatus, "m", {
    clusterMachineConfigSha256: createHash("sha256").update(applied.spec.data).digest("hex"),
    redactedCurrentMachineConfig: redactedText(applied.spec.data),
  });
  for (const step of steps) {
    if (typeof step === "string") {
      const running = applyPatches(textOf(applied), [`machine: {sysctls: {a.b: "${step}"}}`]);
      const spec = { ...status.spec, ...compareRunning(status.spec, current, running) };
      status = { ...status, spec };
    } else inputs = { ...inputs, ...step };
    current = generateMember({ ...inputs, current, status });
  }
  const state = createState({ store: openMemoryStore() }, []);
  await putResource(state, ClusterMachineConfig, { id: "m", spec: current.spec });
  const reader = createReader({ state, controller: "test", types: CATALOGUE, onRead: () => {} });
  const machine = fakeResource(ClusterMachine, "m", {});
  const risks = await readConfigRisks(machine, current.spec.data, status, reader);
  deepStrictEqual(risks.map(({ reason }) => reason.code), ["ConfigDrift"]);
  return findRiskHold(risks, { cluster: "c", acknowledged: [] }) !== undefined;
}

Deno.test("a change that would undo drift waits, whoever makes it and when", async () => {
  const rotation = { secrets: secretsAt(RotationStep.ACCEPT, "os") };
  const cases = [["1", PATCH], ["1", UPGRADE], ["1", rotation], ["1", RENEWAL], [PATCH, "1"]];
  for (const [at, steps] of cases.entries()) {
    deepStrictEqual(await holdsAfter(...steps), true, `case ${at}`);
  }
});
