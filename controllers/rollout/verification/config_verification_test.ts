// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { MachineSlotSchema } from "../../../proto/gen/batuta/rollout_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { MachineStatusSpecSchema } from "../../../proto/gen/talos/resource/runtime_pb.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { ANNOTATION_ETCD_HEALTH } from "../../../resources/labels.ts";
import { checkHealth, isBroken } from "./config_verification.ts";
import { isDispensable } from "../../safety/probes/deferred.ts";

type Arguments = Parameters<typeof checkHealth>;

/** A machine that Talos reports as ready, whose scheduler is down, and that has a change pending. */
async function hasFailedChange(tolerated: string[] | undefined): Promise<boolean> {
  const findings = [{ check: "kube-scheduler", message: "it is not ready" }];
  const gate = { baseline: () => Promise.resolve({ findings, isSettled: true }) };
  const data = new TextEncoder().encode("version: v1alpha1\nmachine: {type: controlplane}\n");
  const inputs = {
    config: fakeResource(ClusterMachineConfig, "m", { data }),
    applied: fakeResource(ClusterMachineConfigStatus, "m", { clusterMachineConfigSha256: "other" }),
    live: create(MachineStatusSpecSchema, {
      stage: Stage.MACHINE_STAGE_RUNNING,
      status: { ready: true },
    }),
    slotState: { stoppedSlot: tolerated && create(MachineSlotSchema, { tolerated }) },
  };
  // The check reads only these parts of its arguments.
  const args = [gate, fakeResource(ClusterMachine, "m", {}), {}, { inputs }] as unknown;
  return (await checkHealth(...args as Arguments)).hasFailedChange === true;
}

Deno.test("a machine that has stopped the rollout does not wait for a canary", async () => {
  strictEqual(await hasFailedChange([]), true);
  strictEqual(await hasFailedChange(["kube-scheduler"]), false);
  strictEqual(await hasFailedChange(undefined), false);
});

Deno.test("a broken machine does not wait for a canary, but one that lacks only a CNI does", () => {
  const status = fakeResource(ClusterMachineStatus, "m", { unreadySince: { seconds: 1n } });
  const lacking = (...names: string[]) =>
    create(MachineStatusSpecSchema, {
      status: { unmetConditions: names.map((name) => ({ name })) },
    });
  strictEqual(isBroken(status, lacking("services", "nodeReady"), 90_000), true);
  strictEqual(isBroken(status, lacking("services", "nodeReady"), 30_000), false);
  strictEqual(isBroken(status, lacking("nodeReady"), 90_000), false);
  strictEqual(isBroken(status, undefined, 90_000), false);
});

Deno.test("a control plane reboots for a test only if etcd has three members", () => {
  const joining = fakeResource(ClusterMachineStatus, "m", {});
  const annotations = { [ANNOTATION_ETCD_HEALTH]: "healthy" };
  const member = fakeResource(ClusterMachineStatus, "m", {}, { annotations });
  strictEqual(isDispensable(true, [member, joining, joining]), false);
  strictEqual(isDispensable(true, [member, member, member]), true);
  strictEqual(isDispensable(false, [member]), true);
});
