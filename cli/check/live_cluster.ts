// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the facts that the sections of a report share. @module */

import { MachineType, MachineTypeSpecSchema } from "../../proto/gen/talos/config_pb.ts";
import { findOnMachine, listAllOnMachine, specOf } from "../../talos/components.ts";
import { isMemberAt, type Survey, surveyEtcd } from "../../controllers/safety/etcd/survey.ts";
import { readVolumes, type ReportedVolume } from "../../talos/volumes.ts";
import { readPlacementNode } from "../../adapters/kubernetes/placement_objects.ts";
import { type KubernetesAccess, kubernetesAccessOf } from "../ctl/adoption/kubernetes_client.ts";
import { mapNodes } from "../ctl/map_nodes.ts";
import type { FoundNodes, ReadNode } from "../ctl/adoption/nodes.ts";
import { tryList } from "../../controllers/safety/presets/detection.ts";
import { CodedError, codeOf, formatError } from "../../lib/base/errors.ts";
import { listedNames } from "../../lib/base/words.ts";
import { formatIp } from "../../lib/lang/ip.ts";
import {
  type AddressSpecSpec,
  AddressSpecSpecSchema,
  HostnameStatusSpecSchema,
  LinkStatusSpecSchema,
  NodeAddressSpecSchema,
} from "../../proto/gen/talos/resource/network_pb.ts";
import {
  DiagnosticSpecSchema,
  SecurityStateSpecSchema,
} from "../../proto/gen/talos/resource/runtime_pb.ts";
import { VolumeStatusSpecSchema } from "../../proto/gen/talos/resource/block_pb.ts";
import { ipOf } from "../../controllers/safety/config_risk/node_addresses.ts";
import { type ProblemFacts } from "../../controllers/safety/problems/problem_plan.ts";
import { volumeErrorOf } from "../../resources/talos_cache/volume_error.ts";
import { type EtcdMember } from "../../talos/etcd_member.ts";
import { connectKubernetes, type KubernetesApi } from "./kubernetes_api.ts";
import { etcdMembershipCalls } from "../../talos/etcd_membership.ts";

/** `batuta check` waits this long for a node's first answer on each route. @limit Clusters */
export const NODE_ANSWER_MS = 5_000;

const DEADLINE = { timeoutMs: 3 * NODE_ANSWER_MS };

/** A node that has answered. Without the role `os:admin`, its configuration is empty. */
export interface LiveNode extends ReadNode, Pick<ProblemFacts, "diagnostics" | "failedVolumes"> {
  readonly role: "controlplane" | "worker";
  readonly domainname: string;
  /** With their prefix lengths. */
  readonly addresses: readonly string[];
  readonly addressSpecs: readonly AddressSpecSpec[];
  readonly links: readonly { readonly name: string; readonly otherNames: readonly string[] }[];
  readonly volumes: ReadonlyMap<string, ReportedVolume>;
  /** Its image has no PCR signing key. */
  readonly isUnsigned: boolean;
  /** It runs a Secure Boot image. Both are false if Talos does not tell. */
  readonly isSigned: boolean;
}

export interface LiveCluster extends KubernetesApi {
  readonly isAdmin: boolean;
  /** The user has chosen the nodes, so others may exist. */
  readonly isSelection: boolean;
  readonly nodes: readonly LiveNode[];
  readonly controlPlanes: readonly LiveNode[];
  /** One line for each node that did not answer. */
  readonly failures: readonly string[];
  /** Its machine IDs are the nodes' names. A text says why no member has answered. */
  readonly etcd: Survey | string;
  /** If no member has a quorum: the nodes whose etcd runs, and reports that it has no leader. */
  readonly leaderless?: readonly string[];
}

async function readFaults({ session: { state } }: ReadNode) {
  const [diagnostics, volumes] = await Promise.all([
    listAllOnMachine(state, ["runtime", "Diagnostics.runtime.talos.dev"], DEADLINE),
    listAllOnMachine(state, ["runtime", "VolumeStatuses.block.talos.dev"], DEADLINE),
  ]);
  return {
    diagnostics: diagnostics.map((each) => (
      { id: each.metadata?.id ?? "", message: specOf(DiagnosticSpecSchema, each).message }
    )),
    failedVolumes: volumes.flatMap((each) => {
      const id = each.metadata?.id ?? "";
      const error = volumeErrorOf(id, specOf(VolumeStatusSpecSchema, each));
      return error === undefined ? [] : { id, error };
    }),
  };
}

async function readLiveNode(node: ReadNode): Promise<LiveNode> {
  const { state } = node.session;
  const [type, name, routed, specs, links, volumes, security] = await Promise.all([
    findOnMachine(state, ["config", "MachineTypes.config.talos.dev", "machine-type"], DEADLINE),
    findOnMachine(state, ["network", "HostnameStatuses.net.talos.dev", "hostname"], DEADLINE),
    findOnMachine(state, ["network", "NodeAddresses.net.talos.dev", "routed-no-k8s"], DEADLINE),
    listAllOnMachine(state, ["network", "AddressSpecs.net.talos.dev"], DEADLINE),
    listAllOnMachine(state, ["network", "LinkStatuses.net.talos.dev"], DEADLINE),
    readVolumes(state, DEADLINE),
    findOnMachine(state, ["runtime", "SecurityStates.talos.dev", "securitystate"], DEADLINE),
  ]);
  const { secureBoot, pcrSigningKeyFingerprint } = specOf(SecurityStateSpecSchema, security);
  const isSigned = secureBoot || pcrSigningKeyFingerprint !== "";
  return {
    ...node,
    ...await readFaults(node),
    role: specOf(MachineTypeSpecSchema, type).machineType === MachineType.WORKER
      ? "worker"
      : "controlplane",
    domainname: specOf(HostnameStatusSpecSchema, name).domainname,
    addresses: specOf(NodeAddressSpecSchema, routed).addresses.map(({ ip, prefixLength }) =>
      `${formatIp(ip)}/${prefixLength}`
    ),
    addressSpecs: specs.map((each) => specOf(AddressSpecSpecSchema, each)),
    links: links.map((each) => {
      const { alias, altNames } = specOf(LinkStatusSpecSchema, each);
      return { name: each.metadata?.id ?? "", otherNames: [alias, ...altNames] };
    }),
    volumes,
    isUnsigned: security !== undefined && !isSigned,
    isSigned,
  };
}

function causeOf(error: unknown): string {
  if (codeOf(error) === undefined) throw error;
  return formatError(error);
}

async function readEtcd(
  controlPlanes: readonly LiveNode[],
): Promise<Pick<LiveCluster, "etcd" | "leaderless">> {
  if (controlPlanes.length === 0) return { etcd: "no control plane was read" };
  const calls = etcdMembershipCalls({
    open: ({ address }) => {
      const node = controlPlanes.find((each) => each.address === address);
      if (node === undefined) throw new TypeError(`${address} is no control plane`);
      return node.session;
    },
  });
  const targets = controlPlanes.map(({ name, address }) => ({
    machineId: name,
    address,
    boot: "",
  }));
  // Each call has a timeout of its own.
  const { signal } = new AbortController();
  const etcd = await surveyEtcd(calls, targets, signal).catch(causeOf);
  const leaderless = await mapNodes(typeof etcd === "string" ? targets : [], async (target) => {
    const status = await calls.etcdStatus(target, { signal }).catch(causeOf);
    return typeof status !== "string" && status.leader === 0n ? target.machineId : [];
  });
  return { etcd, leaderless: leaderless.flat() };
}

export async function readLiveCluster(
  found: Pick<FoundNodes, "nodes" | "failures">,
  { isAdmin, isSelection, kubeconfig }: {
    readonly isAdmin: boolean;
    readonly isSelection: boolean;
    readonly kubeconfig: KubernetesAccess | undefined;
  },
): Promise<LiveCluster> {
  const results = await mapNodes(
    found.nodes,
    (node) => readLiveNode(node).catch((error) => `${node.name}: ${causeOf(error)}`),
  );
  const nodes = results.filter((each) => typeof each !== "string");
  const failures = [...found.failures, ...results.filter((each) => typeof each === "string")];
  const controlPlanes = nodes.filter(({ role }) => role === "controlplane");
  const routes = kubeconfig
    ? [kubeconfig]
    : await mapNodes(isAdmin ? controlPlanes : [], kubernetesAccessOf);
  // Any other address may be a port forward for the Talos API alone.
  const own = controlPlanes.flatMap(({ addresses }) => addresses.map(ipOf));
  const expected = kubeconfig ? routes : routes.filter(({ host }) => own.includes(host));
  const [etcd, api] = await Promise.all([
    readEtcd(controlPlanes),
    connectKubernetes(routes, expected),
  ]);
  const cluster = { isAdmin, isSelection, nodes, controlPlanes, failures, ...etcd, ...api };
  if (kubeconfig !== undefined) await requireSameCluster(cluster);
  return cluster;
}

/** The current context of a kubeconfig easily belongs to another cluster. */
async function requireSameCluster({ nodes, list }: LiveCluster): Promise<void> {
  const objects = await tryList(list, "/api/v1/nodes");
  if (typeof objects === "string" || nodes.length === 0) return;
  const names = objects.map((each) => readPlacementNode(each).name);
  if (nodes.some(({ nodename }) => names.includes(nodename))) return;
  throw new CodedError(
    "invalidArgument",
    `Cannot use --kubeconfig: its cluster has none of the Talos nodes, but ${
      listedNames(names) || "no node"
    }; change its current context`,
  );
}

/** Whether `--nodes` has left out members of etcd, or no control plane was found. */
export function lacksControlPlanes(
  { etcd, controlPlanes, failures, isSelection }: LiveCluster,
): boolean {
  if (typeof etcd === "string") return controlPlanes.length === 0;
  return isSelection && etcd.members.length > controlPlanes.length + failures.length;
}

/** The members of etcd that have not answered, except those of nodes that `--nodes` may leave out. */
export function silentMembersOf({ etcd, isSelection }: LiveCluster): EtcdMember[] {
  if (typeof etcd === "string" || isSelection) return [];
  return etcd.members.filter(({ id }) => !etcd.alive.has(id));
}

/** Whether a member of etcd has the name or an address of a node. */
export function isMemberOn(member: EtcdMember, { hostname, addresses }: LiveNode): boolean {
  return member.hostname === hostname || isMemberAt(member, addresses.map(ipOf));
}

/** The addresses of etcd's members that no other list of nodes has led to. */
export function unlistedMembersOf(cluster: LiveCluster, tried: readonly string[]): string[] {
  return silentMembersOf(cluster).flatMap((member) => {
    const address = URL.parse(member.peerUrls[0] ?? "")?.hostname.replace(/^\[|\]$/g, "");
    const wasTried = cluster.nodes.some((node) => isMemberOn(member, node)) ||
      tried.some((each) => each === member.hostname || each === address);
    return address && !wasTried ? [address] : [];
  });
}
