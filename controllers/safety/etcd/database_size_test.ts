// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { runningQuotaOf } from "./database_size.ts";

const ARGS = 'extraArgs: {quota-backend-bytes: "4000"}';

Deno.test("a new quota counts at once on Talos 1.15, and after a boot on earlier versions", () => {
  const quotaOf = (talosVersion: string, boot: string, redactedCurrentMachineConfig: string) => {
    const spec = { talosVersion, redactedCurrentMachineConfig };
    const applied = fakeResource(ClusterMachineConfigStatus, "m", spec);
    return runningQuotaOf(boot, { quotaBytes: 2000, boot: "first" }, applied).quotaBytes;
  };
  const section = `{version: v1alpha1, cluster: {etcd: {${ARGS}}}}`;
  const document = `{apiVersion: v1alpha1, kind: EtcdMemberConfig, ${ARGS}}`;
  const quotas = [
    quotaOf("v1.14.1", "first", section),
    quotaOf("v1.14.1", "second", section),
    quotaOf("v1.15.0", "first", section),
    quotaOf("v1.15.0", "first", document),
  ];
  deepStrictEqual(quotas, [2000, 4000, 4000, 4000]);
});
