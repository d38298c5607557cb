// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Cluster discovery: publishes a Member resource for each machine that the configured services know.
 *
 * A public service is never contacted. The machines of one `World` share its entries in memory.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { formatIp } from "../../lib/lang/ip.ts";
import { type Affiliate, AffiliateSchema } from "../../proto/gen/talos/discovery_client_pb.ts";
import { MemberSpecSchema } from "../../proto/gen/talos/resource/cluster_pb.ts";
import { MachineType } from "../../proto/gen/talos/resource/enums_pb.ts";
import { discoveryEndpointsOf } from "../../talos/config/documents.ts";
import { type Boot, isControlPlane } from "../boot/boot.ts";
import { encodeSpec } from "../resources/resource_store.ts";
import type { ClusterWorld, DiscoveredMember } from "../world.ts";
import { ipBytes } from "./addresses.ts";
import { useDiscoveryService } from "./discovery_client.ts";
import { publishKubePrism } from "./kube_prism.ts";
import { hasDiscovery, nodeIdOf } from "./network.ts";
import { hostOf, reachabilityOf } from "./reach.ts";

const MEMBERS = { namespace: "cluster", type: "Members.cluster.talos.dev" };

/** Members by node name. */
type Members = ReadonlyMap<string, DiscoveredMember>;

/** Follows the configured services until power-off. */
export async function runDiscovery(boot: Boot, cluster: ClusterWorld): Promise<void> {
  const { core, signal } = boot;
  const settingsOf = (): string => `${boot.hostname} ${hasDiscovery(boot)} ${endpointsOf(boot)}`;
  for (;;) {
    const settings = settingsOf();
    let { config, hostname } = boot;
    const hasChanged = (): boolean => {
      if (config === boot.config && hostname === boot.hostname) return false;
      ({ config, hostname } = boot);
      return settingsOf() !== settings;
    };
    const stop = new AbortController();
    const running = discover(boot, cluster, stop.signal);
    try {
      await Promise.all([
        running,
        core.changed.until(hasChanged, signal).finally(() => stop.abort()),
      ]);
    } finally {
      stop.abort();
      await running;
    }
  }
}

/** Whether the machine has discovered the member with this node name. */
export function knowsMember({ resources }: Boot, name: string): boolean {
  return resources.state.peek({ ...MEMBERS, id: name }) !== undefined;
}

function endpointsOf({ config }: Boot): string[] {
  return discoveryEndpointsOf(config?.documents ?? []);
}

async function discover(boot: Boot, cluster: ClusterWorld, signal: AbortSignal): Promise<void> {
  if (!hasDiscovery(boot)) return publishMembers(boot, []);
  const own = affiliateOf(boot);
  const ownMember = memberOf(own);
  const sources = new Map<string, Members>([["local", new Map([[own.nodename, ownMember]])]]);
  const publish = (source: string, members: Members): void =>
    publishMembers(boot, [...sources.set(source, members).values()]);
  publishMembers(boot, [...sources.values()]);
  const urls = endpointsOf(boot).map((origin) => new URL(origin));
  const reach = Object.groupBy(urls, (url) => reachabilityOf(boot, hostOf(url)));
  for (const { host } of reach.unreachable ?? []) {
    const message = `[talos] discovery service ${host} failed: network is unreachable`;
    boot.kernelLog.write("error", message);
  }
  const tasks = (reach.real ?? []).map((url) => {
    const onPeers = (peers: readonly Affiliate[]): void =>
      publish(url.origin, new Map(peers.map((peer) => [peer.nodename, memberOf(peer)])));
    return useDiscoveryService(boot, { url, own, onPeers, signal });
  });
  // Without any service, Talos finds its peers through Kubernetes.
  if (reach.assumed !== undefined || urls.length === 0) {
    publish("shared", cluster.members);
    const onChange = (name: string): void => publishMember(boot, name, [...sources.values()]);
    tasks.push(shareEntry(cluster, own.nodename, ownMember, onChange, signal));
  }
  await Promise.all(tasks);
}

async function shareEntry(
  { members, memberListeners }: ClusterWorld,
  name: string,
  member: DiscoveredMember,
  onChange: (name: string) => void,
  signal: AbortSignal,
): Promise<void> {
  members.set(name, member);
  for (const listener of memberListeners.add(onChange)) listener(name);
  await new Promise((resolve) => signal.addEventListener("abort", resolve, { once: true }));
  memberListeners.delete(onChange);
  members.delete(name);
  for (const listener of memberListeners) listener(name);
}

function affiliateOf(boot: Boot): Affiliate {
  return create(AffiliateSchema, {
    nodeId: nodeIdOf(boot),
    addresses: [ipBytes(boot.core.hardware.address)],
    hostname: boot.hostname,
    nodename: boot.hostname,
    machineType: isControlPlane(boot) ? "controlplane" : "worker",
    operatingSystem: `Talos (${boot.version})`,
    ...isControlPlane(boot) && { controlPlane: { apiServerPort: 6443 } },
  });
}

function memberOf(
  { nodeId, addresses, hostname, machineType, operatingSystem, controlPlane }: Affiliate,
): DiscoveredMember {
  const spec = encodeSpec(
    MemberSpecSchema,
    create(MemberSpecSchema, {
      nodeId,
      addresses: addresses.map((ip) => ({ ip })),
      hostname,
      machineType: machineType === "worker"
        ? MachineType.TYPE_WORKER
        : MachineType.TYPE_CONTROL_PLANE,
      operatingSystem,
      ...controlPlane && { controlPlane: { apiServerPort: BigInt(controlPlane.apiServerPort) } },
    }),
  );
  const apiServers = controlPlane
    ? addresses.map((ip) => ({ host: formatIp(ip), port: controlPlane.apiServerPort }))
    : [];
  return { spec, apiServers };
}

/** Writes or removes a Member. Returns whether it is or was a control plane. */
function setMember(
  { resources, discoveredApiServers }: Boot,
  name: string,
  member: DiscoveredMember | undefined,
): boolean {
  if (member === undefined) resources.remove(MEMBERS.type, name);
  else resources.putEncoded(MEMBERS.type, name, member.spec);
  if (!member?.apiServers.length) return discoveredApiServers.delete(name);
  discoveredApiServers.set(name, member.apiServers);
  return true;
}

function publishMember(boot: Boot, name: string, sources: readonly Members[]): void {
  const member = sources.findLast((source) => source.has(name))?.get(name);
  if (setMember(boot, name, member)) publishKubePrism(boot);
}

function publishMembers(boot: Boot, sources: readonly Members[]): void {
  const members = new Map(sources.flatMap((source) => [...source]));
  for (const [name, member] of members) setMember(boot, name, member);
  for (const { metadata: { id } } of boot.resources.state.snapshot(MEMBERS)) {
    if (!members.has(id)) setMember(boot, id, undefined);
  }
  publishKubePrism(boot);
}
