// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Switches one machine between two servers, through their tunnels.
 *
 * The server that has the machine applies the other's join URL in try mode. Only the other server
 * makes it permanent, so a machine that cannot connect there returns by itself, also behind NAT.
 *
 * @module
 */

import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { targetOf } from "../../../controllers/shared/talos_target.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import type { MoveMachineRequest } from "../../../proto/gen/batuta/move_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { JoinRefusal } from "../../../resources/link/admission.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineJoinConfig } from "../../../resources/link/join_config.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { trialMsOf } from "../../../resources/maintenance/timings.ts";
import { TalosConfig } from "../../../resources/talos/talos_session.ts";
import type { TalosApi } from "../../../talos/api.ts";
import { joinUrlIn, withJoinUrl } from "../../../talos/config/adoption/join_documents.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { joinCaIn, withJoinCa } from "../../../talos/config/join_ca.ts";

/** The dependencies of a switch. */
export interface SwitchPorts {
  readonly state: StateView;
  readonly talos: Pick<TalosApi, "readConfiguration" | "applyConfiguration">;
}

/** A machine that has gone to the other server still counts as connected, and never answers. */
const CALL = { timeoutMs: 10_000 };

function problemOf(error: unknown): string {
  if (codeOf(error) === "unavailable" || codeOf(error) === "deadlineExceeded") {
    return formatError(error);
  }
  throw error;
}

async function readMachine(
  { state, talos }: SwitchPorts,
  { cluster, machine: id }: MoveMachineRequest,
): Promise<{ target: TalosTarget; config: string }> {
  const [machine, clusterMachine] = [
    peekResource(state, Machine, id),
    peekResource(state, ClusterMachine, id),
  ];
  if (!machine?.spec.connected || clusterMachine?.metadata.labels[LABEL_CLUSTER] !== cluster) {
    throw new CodedError(
      "unavailable",
      peekResource(state, JoinRefusal, id)?.spec.reason ?? "it is not connected",
    );
  }
  const target = targetOf(machine, {
    clusterMachine,
    link: peekResource(state, Link, id),
    talosConfig: peekResource(state, TalosConfig, cluster),
  });
  const config = await talos.readConfiguration(target, CALL);
  if (config === undefined) throw new CodedError("unavailable", "it has no configuration");
  return { target, config };
}

/** See `ClusterMoveService.Redirect`. */
export async function redirectMachine(
  ports: SwitchPorts,
  request: MoveMachineRequest,
): Promise<{ trialMs?: number; problem?: string }> {
  const read = await readMachine(ports, request).catch(problemOf);
  if (typeof read === "string") return { problem: read };
  // A second try would roll back to the first.
  if (joinUrlIn(read.config) === request.joinUrl) return { problem: "it is trying the new URL" };
  const trialMs = trialMsOf(peekResource(ports.state, ClusterMaintenance, request.cluster)?.spec) ||
    trialMsOf(undefined);
  const data = new TextEncoder().encode(
    withJoinCa(withJoinUrl(read.config, request.joinUrl), request.joinCa),
  );
  // The reply can be lost with the tunnel.
  await ports.talos.applyConfiguration(read.target, data, { ...CALL, trialMs }).catch(problemOf);
  return { trialMs };
}

/** See `ClusterMoveService.Claim`. */
export async function claimMachine(
  ports: SwitchPorts,
  request: MoveMachineRequest,
): Promise<{ joinUrl?: string; joinCa?: string; problem?: string }> {
  const { state, talos } = ports;
  const join = peekResource(state, MachineJoinConfig, request.machine)?.spec.config?.config ?? "";
  const [joinUrl, joinCa] = [joinUrlIn(join), joinCaIn(join)];
  if (joinUrl === undefined || !peekResource(state, ClusterMachine, request.machine)) {
    return { problem: "the server is not ready for it yet" };
  }
  try {
    const { target, config } = await readMachine(ports, request);
    await talos.applyConfiguration(
      target,
      new TextEncoder().encode(withJoinCa(withJoinUrl(config, joinUrl), joinCa)),
      CALL,
    );
    return { joinUrl };
  } catch (error) {
    // Talos refuses an apply during another one, such as the dry run of the import.
    return {
      joinUrl,
      joinCa,
      problem: codeOf(error) === "failedPrecondition" ? formatError(error) : problemOf(error),
    };
  }
}
