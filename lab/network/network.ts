// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes the Talos resources for a machine's network, configuration and cluster membership.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { NetIPSchema } from "../../proto/gen/talos/common_pb.ts";
import {
  MachineConfigSpecSchema,
  MachineType,
  MachineTypeSpecSchema,
} from "../../proto/gen/talos/config_pb.ts";
import { IdentitySpecSchema, InfoSpecSchema } from "../../proto/gen/talos/resource/cluster_pb.ts";
import {
  NethelpersFamily as Family,
  NethelpersLinkType as LinkType,
  NethelpersOperationalState as LinkState,
  NethelpersRoutingTable as Table,
} from "../../proto/gen/talos/resource/enums_pb.ts";
import { MemberSpecSchema as EtcdMemberSpecSchema } from "../../proto/gen/talos/resource/etcd_pb.ts";
import { NodenameSpecSchema, NodeStatusSpecSchema } from "../../proto/gen/talos/resource/k8s_pb.ts";
import {
  HostnameStatusSpecSchema,
  LinkStatusSpecSchema,
  ResolverStatusSpecSchema,
  RouteStatusSpecSchema,
} from "../../proto/gen/talos/resource/network_pb.ts";
import { valueAt } from "../../adapters/kubernetes/objects.ts";
import { isAddress } from "../../lib/lang/ip.ts";
import { writeYaml } from "../../lib/lang/yaml/write.ts";
import { ipBytes, publishAddresses } from "./addresses.ts";
import { nameserversOf } from "./resolver.ts";
import { type Boot, isControlPlane } from "../boot/boot.ts";
import type { NodeRecord } from "../kubernetes/node_table.ts";
import type { MachineConfig } from "../machine_config.ts";

/** The tunnel's link names: for kernel WireGuard, and for the user-space device. */
const TUNNEL_LINK = "siderolink";
const GRPC_TUNNEL_LINK = "siderolinktun";

/** MTU of the tunnel. */
const TUNNEL_MTU = 1280;

/** Publishes links and addresses, including those of the tunnel once it exists. */
export function publishNetwork(boot: Boot): void {
  const { hardware } = boot.core;
  boot.resources.put(
    "LinkStatuses.net.talos.dev",
    "eth0",
    LinkStatusSpecSchema,
    create(LinkStatusSpecSchema, {
      index: 1,
      type: LinkType.LINK_ETHER,
      flags: 69_699,
      hardwareAddr: macBytes(hardware.mac),
      permanentAddr: macBytes(hardware.mac),
      mtu: 1500,
      operationalState: LinkState.OPER_STATE_UP,
      driver: "virtio_net",
      vendor: "Red Hat, Inc.",
      linkState: true,
      speedMegabits: 10_000n,
    }),
  );
  if (boot.tunnel === undefined) {
    for (const link of [TUNNEL_LINK, GRPC_TUNNEL_LINK]) {
      boot.resources.remove("LinkStatuses.net.talos.dev", link);
    }
  } else {
    boot.resources.put(
      "LinkStatuses.net.talos.dev",
      boot.tunnel.isOverGrpc ? GRPC_TUNNEL_LINK : TUNNEL_LINK,
      LinkStatusSpecSchema,
      create(LinkStatusSpecSchema, {
        index: 2,
        type: LinkType.LINK_NONE,
        flags: 65_745,
        mtu: TUNNEL_MTU,
        kind: "wireguard",
        operationalState: LinkState.OPER_STATE_UNKNOWN,
        linkState: true,
      }),
    );
  }
  publishAddresses(boot);
  publishRoute(boot);
  publishResolvers(boot);
}

function gatewayOf(boot: Boot): string {
  return boot.core.hardware.address.replace(/\d+$/, "254");
}

/** DHCP names the gateway as the name server. */
function publishResolvers(boot: Boot): void {
  const configured = nameserversOf(boot.config?.documents ?? []).filter(isAddress);
  const dnsServers = (configured.length > 0 ? configured : [gatewayOf(boot)])
    .map((address) => ({ ip: ipBytes(address) }));
  boot.resources.put(
    "ResolverStatuses.net.talos.dev",
    "resolvers",
    ResolverStatusSpecSchema,
    create(ResolverStatusSpecSchema, { dnsServers }),
  );
}

function publishRoute(boot: Boot): void {
  const gateway = gatewayOf(boot);
  boot.resources.put(
    "RouteStatuses.net.talos.dev",
    `inet4/${gateway}//1024`,
    RouteStatusSpecSchema,
    create(RouteStatusSpecSchema, {
      family: Family.FAMILY_INET4,
      gateway: create(NetIPSchema, { ip: ipBytes(gateway) }),
      outLinkIndex: 1,
      outLinkName: "eth0",
      table: Table.TABLE_MAIN,
      priority: 1024,
    }),
  );
}

/** Sets and publishes the hostname. */
export function publishHostname(boot: Boot, hostname: string): void {
  boot.hostname = hostname;
  boot.resources.put(
    "HostnameStatuses.net.talos.dev",
    "hostname",
    HostnameStatusSpecSchema,
    create(HostnameStatusSpecSchema, { hostname }),
  );
}

/** Publishes the active configuration and the configuration for the next boot. */
export function publishConfig(boot: Boot): void {
  publishResolvers(boot);
  const put = (id: string, text: string | undefined): void => {
    const type = "MachineConfigs.config.talos.dev";
    if (text === undefined) return boot.resources.remove(type, id);
    const yamlMarshalled = new TextEncoder().encode(text);
    boot.resources.put(
      type,
      id,
      MachineConfigSpecSchema,
      create(MachineConfigSpecSchema, { yamlMarshalled }),
      { yaml: writeYaml(text), annotations: { "talos.dev/yaml-spec": "1" } },
    );
  };
  put("v1alpha1", boot.config?.text);
  put("persistent", boot.core.disk.stagedConfig ?? boot.core.disk.config ?? boot.config?.text);
  if (boot.config?.isComplete !== true) return;
  publishMembership(boot, boot.config);
  publishAddresses(boot);
}

function publishMembership(boot: Boot, { facts }: MachineConfig): void {
  const type = isControlPlane(boot) ? MachineType.CONTROL_PLANE : MachineType.WORKER;
  boot.resources.put(
    "MachineTypes.config.talos.dev",
    "machine-type",
    MachineTypeSpecSchema,
    create(MachineTypeSpecSchema, { machineType: type }),
    { yaml: `${facts.machineType ?? "unknown"}\n` },
  );
  boot.resources.put(
    "Identities.cluster.talos.dev",
    "local",
    IdentitySpecSchema,
    create(IdentitySpecSchema, { nodeId: nodeIdOf(boot) }),
  );
  boot.resources.put(
    "Infos.cluster.talos.dev",
    "current",
    InfoSpecSchema,
    create(InfoSpecSchema, {
      clusterId: facts.clusterId ?? "",
      clusterName: facts.clusterName ?? "",
    }),
  );
  boot.resources.put(
    "Nodenames.kubernetes.talos.dev",
    "nodename",
    NodenameSpecSchema,
    create(NodenameSpecSchema, { nodename: boot.hostname, hostnameVersion: "1" }),
  );
}

/** Whether the machine's configuration enables cluster discovery. */
export function hasDiscovery({ config }: Boot): boolean {
  return (config?.documents ?? []).some(({ kind, value }) =>
    kind === "DiscoveryServiceConfig" || valueAt(value, "cluster", "discovery", "enabled") === true
  );
}

/** The machine's node ID in discovery, which Talos keeps in STATE. */
export function nodeIdOf({ core }: Boot): string {
  return `lab${(core.disk.identity ?? core.hardware.uuid).replaceAll("-", "")}`;
}

/** Publishes the machine's etcd member, or removes that resource. */
export function publishEtcdMember(boot: Boot, id: bigint | undefined): void {
  const type = "EtcdMembers.etcd.talos.dev";
  if (id === undefined) return boot.resources.remove(type, "local");
  boot.resources.put(
    type,
    "local",
    EtcdMemberSpecSchema,
    create(EtcdMemberSpecSchema, { memberId: id.toString(16).padStart(16, "0") }),
  );
}

/** Publishes the NodeStatus, and removes the previous one if its Node is gone or renamed. */
export function publishNodeStatus(
  boot: Boot,
  node: NodeRecord | undefined,
  before: NodeRecord | undefined,
): void {
  const type = "NodeStatuses.kubernetes.talos.dev";
  if (before !== undefined && before.spec.name !== node?.spec.name) {
    boot.resources.remove(type, before.spec.name);
  }
  if (node === undefined) return;
  boot.resources.put(
    type,
    node.spec.name,
    NodeStatusSpecSchema,
    create(NodeStatusSpecSchema, {
      nodename: node.spec.name,
      nodeReady: node.isReady,
      unschedulable: node.unschedulable,
      labels: { ...node.metadata.labels },
    }),
  );
}

function macBytes(mac: string): Uint8Array {
  return Uint8Array.from(mac.split(":").map((byte) => parseInt(byte, 16)));
}
