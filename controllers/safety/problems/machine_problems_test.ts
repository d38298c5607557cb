// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { startHarness } from "../../../lib/cosi/testing.ts";
import { BlockVolumePhase as Phase } from "../../../proto/gen/talos/resource/enums_pb.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
} from "../../../resources/cluster/cluster_machine.ts";
import { KubernetesStatus } from "../../../resources/kubernetes/nodes.ts";
import { LABEL_CACHED_MACHINE, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineProblems } from "../../../resources/machine/machine_problems.ts";
import { TalosVolumeStatus } from "../../../resources/talos_cache/hardware.ts";
import { TalosDiagnostic } from "../../../resources/talos_cache/runtime.ts";
import { createRunningMachine } from "../evidence/testing.ts";
import { machineProblemsController } from "./machine_problems.ts";

Deno.test("the problems of a machine follow its watches, without a call", async () => {
  let calls = 0;
  const talos = { readComponents: () => Promise.reject(new Error(`call ${++calls}`)) };
  await using harness = startHarness(
    machineProblemsController({ talos, clock: { nowMs: () => 0 } }),
  );
  await createRunningMachine(harness, "m");
  await harness.create(ClusterMachineIdentity, "m", { nodename: "a" });
  await harness.create(ClusterMachine, "m", {}, { labels: { [LABEL_CLUSTER]: "c" } });
  const copy = { labels: { [LABEL_CACHED_MACHINE]: "m" } };
  await harness.create(TalosDiagnostic, "m/kubelet-csr", { message: "x" }, copy);
  for (const id of ["e-data", "IMAGECACHE-ISO"]) {
    await harness.create(TalosVolumeStatus, `m/${id}`, { phase: Phase.VOLUME_PHASE_MISSING }, copy);
  }
  await harness.create(TalosVolumeStatus, "m/u-db", { phase: Phase.VOLUME_PHASE_FAILED }, copy);
  await harness.eventually(
    MachineProblems,
    "m",
    ({ spec }) => strictEqual(spec.problems.length, 3),
  );
  await harness.create(KubernetesStatus, "c", {
    nodes: [{ nodename: "b", pressure: ["PIDPressure"] }, {
      nodename: "a",
      pressure: ["DiskPressure"],
    }],
  });
  const { spec } = await harness.eventually(
    MachineProblems,
    "m",
    (one) => strictEqual(one.spec.problems.length, 4),
  );
  deepStrictEqual(
    [calls, spec.problems.map(({ item }) => item)],
    [0, ["e-data", "u-db", "kubelet-csr", "DiskPressure"]],
  );
  await harness.teardown(ClusterMachine, "m");
  await harness.eventuallyGone(MachineProblems, "m");
});
