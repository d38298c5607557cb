// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tests a machine's pod network before and after a Talos upgrade or a requested reboot. @module */

import type { Clock } from "../../../lib/base/clock.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { derived, parent, quiet } from "../../../lib/cosi/inputs.ts";
import { MachineUpgradeSpec_Step as Step } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { RebootVerification } from "../../../resources/config/config_verification.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { isTalosReady } from "../gate/return_plan.ts";
import { LIVE_STATUS } from "../../shared/live_status.ts";
import { isFirstOfSet } from "../../safety/probes/deferred.ts";
import { listNetworkProbes } from "../../safety/probes/network_tests.ts";
import { planRebootVerification, REBOOT_INPUTS } from "./reboot_plan.ts";
import { createProbeRunner } from "../../safety/probes/runner.ts";
import { findSubject, type ProbePorts, SUBJECT_SOURCES } from "../../safety/probes/subject.ts";
import { UPGRADE_STATE } from "../../shared/rollout_inputs.ts";

const INPUTS = {
  ...REBOOT_INPUTS,
  isReady: derived({ live: LIVE_STATUS }, ({ live }) => live && isTalosReady(live)),
  isUpgraded: derived({ own: UPGRADE_STATE }, ({ own }) => own?.spec.step === Step.RECOVER),
  isFirstOfSet: quiet(
    derived(
      { ofSet: parent(MachineSetSlots, LABEL_MACHINE_SET) },
      ({ ofSet }, { metadata }) => isFirstOfSet(metadata.id, ofSet?.spec),
    ),
  ),
  skipped: derived(
    { found: parent(ClusterMaintenance, LABEL_CLUSTER) },
    ({ found }) => found?.spec.skippedProbes,
  ),
  subject: SUBJECT_SOURCES,
};

export function rebootVerificationController(
  ports: ProbePorts & { readonly clock: Clock },
): Controller {
  const runner = createProbeRunner(ports, "reboot");
  return defineController({
    name: "verification.RebootVerificationController",
    primary: ClusterMachine,
    inputs: INPUTS,
    output: RebootVerification,
    gather: (machine, reader) =>
      Promise.resolve({ findSubject: () => findSubject(machine, reader) }),
    plan: planRebootVerification,
    act: async (_machine, action, { facts, signal }) => {
      const subject = await facts.findSubject();
      if (action.kind === "cleanUp") return { hasObjects: !await runner.cleanUp(subject, signal) };
      if (subject === undefined) return {};
      return {
        probes: action.kind === "list"
          ? await listNetworkProbes(ports, subject, signal)
          : await runner.run(action, subject, signal),
      };
    },
    finalize: async ({ metadata }, { facts, signal }) => {
      if (runner.hasRun(metadata.id)) await runner.cleanUp(await facts.findSubject(), signal);
    },
  });
}
