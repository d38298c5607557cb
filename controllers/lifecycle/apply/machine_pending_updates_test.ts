// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { redactedText } from "../../config/config_text.ts";
import { planMachinePendingUpdate } from "./machine_pending_updates.ts";

const MACHINE = fakeResource(ClusterMachine, "a", {});

function configOf(token: string, sysctl: string): Uint8Array {
  return new TextEncoder().encode(
    `version: v1alpha1
machine:
  type: worker
  token: ${token}
  sysctls:
    net.core.somaxconn: "${sysctl}"
`,
  );
}

/** A machine that runs version 7 of its configuration, while another version is desired. */
function pendingOf(wanted: Uint8Array, version: number, clusterMachineConfigSha256 = "old") {
  return planMachinePendingUpdate(MACHINE, {
    config: fakeResource(ClusterMachineConfig, "a", { data: wanted }, { version }),
    applied: fakeResource(ClusterMachineConfigStatus, "a", {
      clusterMachineConfigVersion: "7",
      clusterMachineConfigSha256,
      redactedCurrentMachineConfig: redactedText(configOf("first-secret", "1")),
    }),
  });
}

Deno.test("planMachinePendingUpdate() shows the difference without secrets", () => {
  const plan = pendingOf(configOf("second-secret", "2"), 8);
  const text = plan.kind === "write" ? plan.spec.configDiff ?? "" : "";
  match(text, /^-.*somaxconn: "1"$/m);
  match(text, /^\+.*somaxconn: "2"$/m);
  strictEqual(/secret/.test(text), false);
});

Deno.test("planMachinePendingUpdate() writes nothing if no change is pending", () => {
  strictEqual(pendingOf(configOf("first-secret", "1"), 8).kind, "destroy");
  strictEqual(pendingOf(configOf("first-secret", "2"), 7).kind, "destroy");
  strictEqual(pendingOf(configOf("first-secret", "2"), 8, "").kind, "destroy");
});
