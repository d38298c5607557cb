// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the members that have gone silent, and the networks that still reach the server. @module */

import { writtenMs } from "../../lib/cosi/resource.ts";
import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { decoded, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { parseHostPort } from "../../lib/lang/host_port.ts";
import { formatIp, parsePeerIp } from "../../lib/lang/ip.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { memberStateOf } from "../../resources/cluster/member_state.ts";
import { LABEL_CLUSTER, LABEL_CONNECTED } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { Machine } from "../../resources/machine/machine.ts";

/** How a machine reaches the server. */
export interface Path {
  /** The /24 or /64 of its address, as the server sees it. */
  readonly network: string;
  readonly isConnected: boolean;
  readonly isOverGrpc: boolean;
}

/** A member whose tunnel is down, and that is not known to be off. */
export interface SilentMember {
  readonly id: string;
  readonly cluster: string;
  readonly sinceMs: number;
  /** It had announced no reboot. */
  readonly isUnplanned: boolean;
}

const PATHS = new WeakMap<RawResource, Path>();

/** The paths of all machines, by UUID. */
export function readPaths(state: StateView): Map<string, Path> {
  return new Map(
    state.snapshot(Link).map((raw) => [raw.metadata.id, PATHS.getOrInsertComputed(raw, pathOf)]),
  );
}

function pathOf(raw: RawResource): Path {
  const { connected, virtualAddrport, lastEndpoint, remoteAddr } = decoded(Link, raw).spec;
  const isOverGrpc = virtualAddrport !== "";
  const address = isOverGrpc ? remoteAddr : lastEndpoint || remoteAddr;
  const bytes = parsePeerIp(parseHostPort(address)?.host ?? address)?.toByteArray() ?? [];
  const length = bytes.length === 4 ? 3 : 8;
  const base = Uint8Array.from(bytes).fill(0, length);
  const network = bytes.length === 0 ? "" : `${formatIp(base)}/${8 * length}`;
  return { network, isConnected: connected, isOverGrpc };
}

/** Decodes only the members that are disconnected. */
export function listSilentMembers(state: StateView): SilentMember[] {
  return state.snapshot(ClusterMachineStatus).flatMap((raw): SilentMember[] => {
    const { id, labels } = raw.metadata;
    if (LABEL_CONNECTED in labels) return [];
    const [member, machine] = [
      decoded(ClusterMachineStatus, raw),
      peekResource(state, Machine, id),
    ];
    const { stage } = member.spec;
    const isOff = stage === Stage.SHUTTING_DOWN || stage === Stage.POWERED_OFF;
    if (machine?.spec.connected !== false || isOff) return [];
    if (!["serving", "failed"].includes(memberStateOf(member))) return [];
    const [cluster, sinceMs] = [labels[LABEL_CLUSTER] ?? "", writtenMs(machine.metadata)];
    // Events can lag by half a minute, so the last one of a running machine may be from its boot.
    const isUnplanned = stage === Stage.RUNNING || stage === Stage.BOOTING;
    return [{ id, cluster, sinceMs, isUnplanned }];
  });
}

/** Their UUIDs. */
export function idsOf(members: readonly SilentMember[]): string[] {
  return members.map(({ id }) => id);
}
