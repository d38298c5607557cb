// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Counts the etcd members that stay available when an operator reboots or shuts down a control
 * plane.
 *
 * @module
 */

import { codeOf } from "../../../lib/base/errors.ts";
import { listUnavailable, markUnavailable } from "../../../controllers/safety/etcd/mutex.ts";
import { type SurveyPort, trySurveyEtcd } from "../../../controllers/safety/etcd/survey.ts";
import { targetOf } from "../../../controllers/shared/talos_target.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { TalosConfig } from "../../../resources/talos/talos_session.ts";
import type { Operation } from "./operation.ts";
import { AWAY_MS } from "../../../controllers/safety/timers.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { findQuorumRisk } from "../../../controllers/safety/etcd/quorum.ts";

/** A short timeout, in ms: an operator is waiting, and a dead machine never answers. */
const ASK_MS = 5_000;

/** The parts of an operation that the quorum check uses. */
type QuorumContext = Pick<Operation, "state" | "talos" | "clock" | "id" | "cluster" | "call">;

/** Whether the machine is a control plane of a cluster whose etcd was started. */
export function hasMember({ state, id, cluster = "" }: QuorumContext): boolean {
  return LABEL_CONTROL_PLANE_ROLE in
      (peekResource(state, ClusterMachine, id)?.metadata.labels ?? {}) &&
    peekResource(state, ClusterBootstrapStatus, cluster)?.spec.bootstrapped === true;
}

/** Counts the voting etcd members, and lists the machines whose members stay available. */
export async function countVoters(
  { state, talos, id, cluster = "", call }: QuorumContext,
): Promise<
  {
    readonly all: number;
    readonly left: readonly string[];
    /** How many other voters answer, but count as down because an operation is changing them. */
    readonly busy: number;
    readonly risk: Reason | undefined;
  }
> {
  const planes = listResources(state, ClusterMachine, {
    [LABEL_CLUSTER]: cluster,
    [LABEL_CONTROL_PLANE_ROLE]: "",
  });
  const slots = peekResource(
    state,
    MachineSetSlots,
    planes[0]?.metadata.labels[LABEL_MACHINE_SET] ?? "",
  );
  // These machines may be reachable now and go down at any moment.
  const away = [
    id,
    ...listUnavailable(talos),
    ...slots?.spec.slots.map(({ machine }) => machine) ?? [],
  ];
  const talosConfig = peekResource(state, TalosConfig, cluster);
  const targets = planes.flatMap((clusterMachine) => {
    const machine = peekResource(state, Machine, clusterMachine.metadata.id);
    const link = peekResource(state, Link, clusterMachine.metadata.id);
    return machine?.spec.connected
      ? [targetOf(machine, { clusterMachine, link, talosConfig })]
      : [];
  });
  const hasty: SurveyPort = {
    etcdStatus: (target, options) => talos.etcdStatus(target, { ...options, timeoutMs: ASK_MS }),
    etcdMembers: (target, options) => talos.etcdMembers(target, { ...options, timeoutMs: ASK_MS }),
  };
  const survey = await trySurveyEtcd(hasty, targets, call.signal);
  const voters = survey?.members.filter(({ isLearner }) => !isLearner);
  const alive = (voters ?? []).flatMap((member) => survey?.alive.get(member.id)?.machineId ?? []);
  return {
    all: (voters ?? planes).length,
    left: alive.filter((machine) => !away.includes(machine)),
    busy: alive.filter((machine) => machine !== id && away.includes(machine)).length,
    risk: findQuorumRisk(survey, { reboots: id }, away),
  };
}

/** Sends the request, and counts the machine as unavailable for the rest of its current boot. */
export async function sendAsUnavailable(
  { state, talos, clock, id }: QuorumContext,
  send: () => Promise<void>,
): Promise<void> {
  const bootOf = () => peekResource(state, Link, id)?.spec.nodePublicKey;
  const boot = bootOf();
  let untilMs = clock.nowMs() + AWAY_MS;
  markUnavailable(talos, {
    machine: id,
    isPending: () => bootOf() === boot && clock.nowMs() < untilMs,
  });
  try {
    await send();
  } catch (error) {
    // After any other error the machine may have received the request.
    if (codeOf(error) === "failedPrecondition" || codeOf(error) === "permissionDenied") untilMs = 0;
    throw error;
  }
}
