// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { fakeResource } from "../../lib/cosi/testing.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { describeLastChange } from "./last_change.ts";

Deno.test("a new document is named by its kind and its own keys, without values", () => {
  const diff = "+---\n+apiVersion: v1alpha1\n+kind: RegistryMirrorConfig\n+name: a.example\n" +
    "+endpoints:\n+  - url: http://b.example\n";
  const status = fakeResource(ClusterMachineConfigStatus, "m", { lastChange: { diff, time: {} } });
  strictEqual(
    describeLastChange(status),
    "the configuration change of 1970-01-01T00:00:00Z (RegistryMirrorConfig, endpoints, url)",
  );
});
