// SPDX-License-Identifier: AGPL-3.0-or-later

/** Puts findings under the faults of the server and the network, which span clusters. @module */

import { codesOf } from "../../../lib/base/reason.ts";
import { instantMs, refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { listResources, type StateView } from "../../../lib/cosi/typed.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { OperationReason } from "../../../resources/reasons/operation.ts";
import { ServerReason } from "../../../resources/reasons/server.ts";
import { ServerFault } from "../../../resources/system/server.ts";
import type { Cause, Finding } from "./explanation.ts";

const ORDER: readonly string[] = Object.keys(ServerReason);

/** These appear when one side rejects the other's certificate. */
const FOLLOWS_CLOCK_SKEW = codesOf(
  ClusterReason.KubernetesAPIDown,
  ClusterReason.KubernetesAPINotReady,
  MachineReason.MachineUnhealthy,
  MachineReason.TalosAPIUnreachable,
  OperationReason.CARotationInProgress,
  ServerReason.ServerCertificateExpired,
);

/** Whether the code is about the server or the network, and not about a machine. */
export function isServerCause(code: string): boolean {
  return ORDER.includes(code);
}

/** The finding for a fault of the server. */
export function findingOfServerFault({ metadata, spec }: Resource<typeof ServerFault>): Finding {
  return {
    reason: storedReason(metadata.id, spec.message),
    general: spec.message,
    sinceMs: instantMs(metadata.created),
    cutsOff: new Set(spec.machines),
  };
}

/** Adds the faults of the server that explain one of the findings. */
export function withServerFaults(state: StateView, causes: readonly Cause[]): Cause[] {
  const faults = listResources(state, ServerFault).map((fault): Cause => (
    { ...findingOfServerFault(fault), ref: refOf(ServerFault, fault.metadata.id), path: [] }
  ));
  const isMissing = (fault: Cause): boolean =>
    causes.some((cause) => explains(fault, cause)) &&
    !causes.some(({ reason }) => reason.code === fault.reason.code);
  return [...faults.filter(isMissing), ...causes];
}

/** Creates the function that finds the first of the server's faults behind a finding. */
export function serverCauseFinder(all: readonly Cause[]): (finding: Cause) => Cause | undefined {
  const faults = all.filter(({ cutsOff }) => cutsOff)
    .sort((a, b) => ORDER.indexOf(a.reason.code) - ORDER.indexOf(b.reason.code));
  const find = (finding: Cause): Cause | undefined => {
    const cause = faults.find((fault) => explains(fault, finding));
    return cause && (find(cause) ?? cause);
  };
  return find;
}

function explains({ reason, cutsOff }: Cause, finding: Cause): boolean {
  const { reason: { code }, ref, named = [], wait } = finding;
  const isCutOff = (id: string): boolean => cutsOff?.has(id) === true;
  if (code === reason.code) return false;
  if (reason.code === ServerReason.ServerClockSkew.code) {
    return FOLLOWS_CLOCK_SKEW.has(code) || wait?.state === "failing";
  }
  if (code === ServerReason.SiteUnreachable.code) return [...finding.cutsOff ?? []].every(isCutOff);
  if (code === ServerReason.ClusterUnreachable.code) return named.some(({ id }) => isCutOff(id));
  return code === MachineReason.MachineDisconnected.code && isCutOff(ref.id);
}
