// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { KMS_ENDPOINT } from "../../../lib/base/tunnel.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { usesKms } from "./dependents.ts";

/** A machine that runs a configuration, and whose generated one has no KMS key. */
function stateWith(redactedCurrentMachineConfig: string): StateCore {
  const snapshot = ({ type }: { type: string }) => [{
    decode: () =>
      type === ClusterMachineConfigStatus.type
        ? { redactedCurrentMachineConfig }
        : { data: new TextEncoder().encode("version: v1alpha1\n") },
  }];
  return { snapshot, peek: () => undefined } as unknown as StateCore;
}

Deno.test("a cluster uses the KMS while the removal of its key is refused", () => {
  const keys = `[{slot: 0, kms: {endpoint: "${KMS_ENDPOINT}"}}]`;
  const encrypted = `machine: {systemDiskEncryption: {state: {keys: ${keys}}}}`;
  strictEqual(usesKms(stateWith(encrypted), "prod"), true);
  strictEqual(usesKms(stateWith("version: v1alpha1\n"), "prod"), false);
});
