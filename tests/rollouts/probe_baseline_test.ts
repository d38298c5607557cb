// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

// A probe baseline waits while a planned reboot takes the Kubernetes API away, and at no other time.

import { ok, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { createProbeRunner } from "../../controllers/safety/probes/runner.ts";
import { findSubject, type ProbePorts } from "../../controllers/safety/probes/subject.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { type SpecInit, startHarness } from "../../lib/cosi/testing.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../proto/gen/batuta/disruption_pb.ts";
import { Probe_Result as Result, ProbeSchema } from "../../proto/gen/batuta/verification_pb.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import {
  ANNOTATION_ETCD_HEALTH,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
} from "../../resources/labels.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { readerOf } from "../../server/view/preview/context.ts";

interface Situation {
  readonly controlPlanes?: number;
  readonly probed?: string;
  /** The disruption of the first control plane. */
  readonly disruption?: SpecInit<typeof MachineDisruption>;
}

const REBOOT = { step: Step.READY, purpose: Purpose.REBOOT };

/** Runs a probe that cannot pass, and returns the baseline that would be stored. */
async function takeBaseline(
  { controlPlanes = 1, probed = "worker", disruption }: Situation,
): Promise<Result | undefined> {
  await using harness = startHarness();
  const labels = { [LABEL_CLUSTER]: "one" };
  await harness.create(Machine, probed, {});
  await harness.create(ClusterMachineStatus, "worker", {}, { labels });
  for (let number = 1; number <= controlPlanes; number++) {
    await harness.create(ClusterMachineStatus, `control-plane-${number}`, {}, {
      labels: { ...labels, [LABEL_CONTROL_PLANE_ROLE]: "" },
      annotations: { [ANNOTATION_ETCD_HEALTH]: "healthy" },
    });
  }
  if (disruption) await harness.create(MachineDisruption, "control-plane-1", disruption);
  const member = await harness.find(ClusterMachineStatus, probed);
  const subject = member && await findSubject(member, readerOf(await harness.state()));
  ok(subject);
  const runner = createProbeRunner({ ...{} as ProbePorts, clock: systemClock }, "test");
  const probes = [create(ProbeSchema, { kind: "container" })];
  const action = { kind: "baseline", probes, run: "first" } as const;
  const [probe] = await runner.run(action, subject, new AbortController().signal);
  return probe?.baseline;
}

Deno.test("a probe baseline waits while a control plane that the API needs is rebooted", async () => {
  for (const controlPlanes of [1, 2]) {
    for (const purpose of [Purpose.REBOOT, Purpose.UPGRADE, Purpose.CONFIG]) {
      const disruption = { ...REBOOT, purpose };
      strictEqual(await takeBaseline({ controlPlanes, disruption }), Result.PENDING);
    }
  }
});

const WITHOUT_WAIT: Readonly<Record<string, Situation>> = {
  "no machine is disrupted": {},
  "two other control planes keep the API": { controlPlanes: 3, disruption: REBOOT },
  "the reboot is that of the probed machine": { probed: "control-plane-1", disruption: REBOOT },
  "the reboot is only queued": { disruption: { ...REBOOT, step: Step.QUEUED } },
  "the control plane is back": { disruption: { ...REBOOT, isUncordonedEarly: true } },
  "a user has drained the control plane": { disruption: { ...REBOOT, purpose: Purpose.DRAIN } },
};

for (const [name, situation] of Object.entries(WITHOUT_WAIT)) {
  Deno.test(`a probe baseline does not wait if ${name}`, async () => {
    strictEqual(await takeBaseline(situation), Result.FAILED);
  });
}
