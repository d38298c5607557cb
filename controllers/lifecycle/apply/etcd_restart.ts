// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The final check before a change that restarts etcd without a reboot. Talos 1.15 restarts it at once,
 * whatever the quorum, and the check that came with the rollout slot may be hours old after a drain.
 *
 * @module
 */

import { codeOf } from "../../../lib/base/errors.ts";
import type { Labelled } from "../../../lib/cosi/inputs.ts";
import { TrialStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { hasEtcdControllers } from "../../../resources/talos/minors.ts";
import {
  type FinalCheck,
  type FinalCheckContext,
  runFinalCheck,
} from "../../rollout/disruption/final_check.ts";
import { reportsEtcdDown } from "../../safety/evidence/condition.ts";
import { findChanges } from "../../safety/probes/deferred.ts";
import type { ApplyFacts } from "./apply_steps.ts";

type Facts = Pick<ApplyFacts, "config" | "current" | "live" | "target">;

/** Returns the check, or `undefined` if the next call cannot stop a working etcd member. */
export async function checkEtcdRestart(
  machine: Labelled,
  facts: Facts,
  context: FinalCheckContext,
): Promise<FinalCheck | undefined> {
  if (!(LABEL_CONTROL_PLANE_ROLE in machine.metadata.labels) || !mayRestartEtcd(facts)) return;
  // The change may be the fix, and with one or two members there is no quorum to check before it.
  if (await isMemberDown(facts, context)) return;
  const purpose = DisruptionPurpose.CONFIG;
  const intent = { operation: "restartEtcd", purpose, operationId: undefined } as const;
  return await runFinalCheck(machine, intent, context);
}

/**
 * A change of the network can change the addresses on which etcd listens. After drift, and where the
 * records show no difference, the machine may run anything.
 */
function mayRestartEtcd({ config, current }: Facts): boolean {
  if (!config || !current || !hasEtcdControllers(current.spec.talosVersion)) return false;
  const { trial, drift } = current.spec;
  // The confirmation of a tried configuration changes nothing.
  if (trial !== undefined && trial.step !== TrialStep.DUE) return false;
  const changes = findChanges(config.spec.data, current);
  return drift !== undefined || changes.length === 0 ||
    changes.some(({ effect }) => effect.restartsEtcd || effect.isTried);
}

/** Talos notices a recovery only at its next health check, so the member is asked too. */
async function isMemberDown(
  { live, target }: Facts,
  { ports, signal }: FinalCheckContext,
): Promise<boolean> {
  if (target === undefined || !reportsEtcdDown(live)) return false;
  const status = await ports.talos.etcdStatus(target, { signal }).catch((error) => {
    if (codeOf(error) === undefined || signal.aborted) throw error;
  });
  return !status || status.leader === 0n;
}
