// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { fakeResource } from "../../../lib/cosi/testing.ts";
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
import { isBroken, readHealth } from "./config_verification.ts";
import { isDispensable } from "../../safety/probes/deferred.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";
import { MachineObservationSpec_Phase as Observed } from "../../../proto/gen/batuta/observation_pb.ts";

type Arguments = Parameters<typeof readHealth>;

/** A machine that Talos reports as ready, whose scheduler is down, and that has a change pending. */
function hasFailedChange(
  failing: string[] | undefined,
  seconds = 60,
  phase = Observed.PASSED,
): boolean {
  const failedChecks = (failing ?? ["kube-scheduler"]).map((check) => ({ check }));
  const data = new TextEncoder().encode("version: v1alpha1\nmachine: {type: controlplane}\n");
  const inputs = {
    config: fakeResource(ClusterMachineConfig, "m", { data }),
    applied: fakeResource(ClusterMachineConfigStatus, "m", { clusterMachineConfigSha256: "other" }),
    live: create(MachineStatusSpecSchema, {
      stage: Stage.MACHINE_STAGE_RUNNING,
      status: { ready: true },
    }),
    slotState: { wasChanged: failing !== undefined },
    observation: create(MachineObservation.schema, {
      phase,
      failedChecks,
      failingSince: { seconds: 0n },
    }),
  };
  // The check reads only these parts of its arguments.
  const args = [fakeResource(ClusterMachine, "m", {}), inputs, seconds * 1000] as unknown;
  return (readHealth(...args as Arguments)).hasFailedChange === true;
}

Deno.test("a machine that has stopped the rollout does not wait for a canary", () => {
  strictEqual(hasFailedChange([]), false);
  strictEqual(hasFailedChange(["kube-scheduler"]), true);
  strictEqual(hasFailedChange(["kube-scheduler"], 5), false);
  strictEqual(hasFailedChange(["kube-scheduler"], 60, Observed.VERIFYING), false, "it is booting");
  strictEqual(hasFailedChange(["talos-api"]), false);
  strictEqual(hasFailedChange(undefined), false);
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
