// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads what an adoption needs to know about a node that no server manages. @module */

import { canonicalAddress } from "../lib/lang/ip.ts";
import { MachineConfigSpecSchema } from "../proto/gen/talos/config_pb.ts";
import { SystemDiskSpecSchema } from "../proto/gen/talos/resource/block_pb.ts";
import { IdentitySpecSchema, MemberSpecSchema } from "../proto/gen/talos/resource/cluster_pb.ts";
import {
  EtcdMembershipPhase,
  RuntimeMachineStage as Stage,
} from "../proto/gen/talos/resource/enums_pb.ts";
import { SystemInformationSpecSchema } from "../proto/gen/talos/resource/hardware_pb.ts";
import { NodenameSpecSchema } from "../proto/gen/talos/resource/k8s_pb.ts";
import { HostnameStatusSpecSchema } from "../proto/gen/talos/resource/network_pb.ts";
import {
  KernelCmdlineSpecSchema,
  type MachineStatusSpec,
  MachineStatusSpecSchema,
  PlatformMetadataSpecSchema,
  SecurityStateSpecSchema,
} from "../proto/gen/talos/resource/runtime_pb.ts";
import { readTalosVersion } from "./api.ts";
import { findOnMachine, specOf } from "./components.ts";
import { readMembershipStatus } from "./etcd_membership_status.ts";
import { readSchematic, type ReportedSchematic } from "./schematic.ts";
import type { TalosSession } from "./session.ts";

/** A node as the discovery service lists it. */
export interface ClusterMember {
  readonly nodeId: string;
  readonly hostname: string;
  readonly addresses: readonly string[];
}

/** The image that a node runs. */
export interface NodeImage extends ReportedSchematic {
  readonly bootsUki: boolean;
}

/** The state of a node. */
export interface NodeFacts {
  /** As the firmware reports it. */
  readonly uuid: string;
  /** The random identity of this installation. */
  readonly nodeId: string;
  /** Tells clones of one disk apart: the time at which this boot loaded the identity. */
  readonly instance: string;
  readonly hostname: string;
  /** The name in Kubernetes. */
  readonly nodename: string;
  /** Without a leading `v`. */
  readonly talosVersion: string;
  readonly isRunning: boolean;
  /** A control plane that is no voting member. Up to Talos 1.14, its boot does not end instead. */
  readonly isOutsideEtcd?: boolean;
  /** The stage, and the unmet conditions of readiness. */
  readonly status: MachineStatusSpec;
  /** Empty if Talos is not installed. */
  readonly systemDisk: string;
  readonly config: string;
  /** The configuration for the next boot. It differs in try mode and after a staged change. */
  readonly storedConfig: string;
  /** Such as `metal` or `nocloud`. */
  readonly platform?: string;
  /** The kernel command line. */
  readonly cmdline?: string;
  readonly image: NodeImage;
  /** Empty without cluster discovery. */
  readonly members: readonly ClusterMember[];
}

const DEADLINE = { timeoutMs: 30_000 };

/** Reads the active configuration, or with `persistent` the configuration for the next boot. */
export async function readNodeConfig({ state }: TalosSession, id = "v1alpha1"): Promise<string> {
  const found = await findOnMachine(
    state,
    ["config", "MachineConfigs.config.talos.dev", id],
    DEADLINE,
  );
  return new TextDecoder().decode(specOf(MachineConfigSpecSchema, found).yamlMarshalled);
}

/** Options of {@linkcode readNodeFacts}. */
export interface NodeReadOptions {
  /** Leaves both configurations empty. Only the role `os:admin` may read them. */
  readonly skipsConfig?: boolean;
  /** How long the node may take for its first answer. */
  readonly answerMs?: number;
}

/** Reads a node. */
export async function readNodeFacts(
  session: TalosSession,
  { skipsConfig, answerMs = DEADLINE.timeoutMs }: NodeReadOptions = {},
): Promise<NodeFacts> {
  const find = (...ref: [string, string, string]) => findOnMachine(session.state, ref, DEADLINE);
  const { tag } = await readTalosVersion(session, { timeoutMs: answerMs });
  const [config, stored, members, system, identity, name, node, status, disk] = await Promise.all([
    skipsConfig ? "" : readNodeConfig(session),
    skipsConfig ? "" : readNodeConfig(session, "persistent"),
    readMembers(session),
    find("hardware", "SystemInformations.hardware.talos.dev", "systeminformation"),
    find("cluster", "Identities.cluster.talos.dev", "local"),
    find("network", "HostnameStatuses.net.talos.dev", "hostname"),
    find("k8s", "Nodenames.kubernetes.talos.dev", "nodename"),
    find("runtime", "MachineStatuses.runtime.talos.dev", "machine"),
    find("runtime", "SystemDisks.block.talos.dev", "system-disk"),
  ]);
  const [platform, cmdline, security, schematic, membership] = await Promise.all([
    find("runtime", "PlatformMetadatas.talos.dev", "platformmetadata"),
    find("runtime", "KernelCmdlines.runtime.talos.dev", "cmdline"),
    find("runtime", "SecurityStates.talos.dev", "securitystate"),
    readSchematic(session.state, DEADLINE),
    readMembershipStatus(session.state, DEADLINE),
  ]);
  return {
    platform: specOf(PlatformMetadataSpecSchema, platform).platform,
    cmdline: specOf(KernelCmdlineSpecSchema, cmdline).cmdline,
    image: { ...schematic, bootsUki: specOf(SecurityStateSpecSchema, security).bootedWithUki },
    uuid: specOf(SystemInformationSpecSchema, system).uuid,
    nodeId: specOf(IdentitySpecSchema, identity).nodeId,
    instance: `${identity?.metadata?.created?.seconds}.${identity?.metadata?.created?.nanos}`,
    hostname: specOf(HostnameStatusSpecSchema, name).hostname,
    nodename: specOf(NodenameSpecSchema, node).nodename,
    talosVersion: tag.replace(/^v/, ""),
    isRunning: specOf(MachineStatusSpecSchema, status).stage === Stage.MACHINE_STAGE_RUNNING,
    isOutsideEtcd: membership !== undefined &&
      membership.phase !== EtcdMembershipPhase.MEMBERSHIP_PHASE_MEMBER,
    status: specOf(MachineStatusSpecSchema, status),
    systemDisk: specOf(SystemDiskSpecSchema, disk).devPath,
    config,
    storedConfig: stored || config,
    members,
  };
}

async function readMembers({ state }: TalosSession): Promise<ClusterMember[]> {
  const members: ClusterMember[] = [];
  const kind = { namespace: "cluster", type: "Members.cluster.talos.dev" };
  for await (const { resource } of state.list(kind, DEADLINE)) {
    const { nodeId, hostname, addresses } = specOf(MemberSpecSchema, resource);
    const texts = addresses.map(({ ip }) =>
      ip.length === 4 ? ip.join(".") : ip.toHex().replace(/.{4}(?!$)/g, "$&:")
    );
    members.push({
      nodeId,
      hostname,
      addresses: texts.flatMap((text) => canonicalAddress(text) ?? []),
    });
  }
  return members;
}

/** The hostnames of the etcd members, as a control plane sees them. */
export async function readEtcdHostnames({ machine }: TalosSession): Promise<string[]> {
  const { messages } = await machine.etcdMemberList({ queryLocal: true }, DEADLINE);
  return messages[0]?.members.map(({ hostname }) => hostname) ?? [];
}

/** Why Talos does not report the node as ready; `undefined` if it does. */
export async function readUnreadiness({ state }: TalosSession): Promise<string | undefined> {
  const found = await findOnMachine(state, [
    "runtime",
    "MachineStatuses.runtime.talos.dev",
    "machine",
  ], DEADLINE);
  const { stage, status } = specOf(MachineStatusSpecSchema, found);
  if (stage !== Stage.MACHINE_STAGE_RUNNING) return 'it is not in the stage "running"';
  if (status?.ready) return undefined;
  return status?.unmetConditions.map(({ name, reason }) => `${name}: ${reason}`).join("; ") ||
    "it names no cause";
}
