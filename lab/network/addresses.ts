// SPDX-License-Identifier: AGPL-3.0-or-later

/** The IP addresses of a machine, and the lists that Talos filters from them. @module */

import { create } from "@bufbuild/protobuf";
import { ipv6Bytes, parseIpv4 } from "../../link/addresses.ts";
import { type NetIPPrefix, NetIPPrefixSchema } from "../../proto/gen/talos/common_pb.ts";
import {
  NethelpersScope as Scope,
  NetworkConfigLayer as Layer,
} from "../../proto/gen/talos/resource/enums_pb.ts";
import {
  AddressSpecSpecSchema,
  AddressStatusSpecSchema,
  NodeAddressSpecSchema,
} from "../../proto/gen/talos/resource/network_pb.ts";
import { type Boot, isConfigured } from "../boot/boot.ts";

interface Address {
  readonly link: string;
  readonly ip: string;
  readonly length: number;
  readonly scope: Scope;
}

const TUNNEL = "siderolink";
const POD_BRIDGE = "cni0";

/** The link names, ordered by link index. */
const LINKS = ["eth0", TUNNEL, "lo", POD_BRIDGE, "veth1c9e5a7f"];

/** Publishes the AddressStatuses and the NodeAddresses. */
export function publishAddresses(boot: Boot): void {
  const all = addressesOf(boot);
  for (const { link, ip, length, scope } of all) {
    boot.resources.put(
      "AddressStatuses.net.talos.dev",
      `${link}/${ip}/${length}`,
      AddressStatusSpecSchema,
      create(AddressStatusSpecSchema, {
        address: prefixOf({ ip, length }),
        linkIndex: LINKS.indexOf(link) + 1,
        linkName: link,
        scope,
      }),
    );
  }
  const { address, isLeased } = boot.core.hardware;
  boot.resources.put(
    "AddressSpecs.net.talos.dev",
    `eth0/${address}/24`,
    AddressSpecSpecSchema,
    create(AddressSpecSpecSchema, {
      address: prefixOf({ ip: address, length: 24 }),
      linkName: "eth0",
      configLayer: isLeased ? Layer.CONFIG_OPERATOR : Layer.CONFIG_PLATFORM,
    }),
  );
  const ids = new Set(all.map(({ link, ip, length }) => `${link}/${ip}/${length}`));
  const kind = { namespace: "network", type: "AddressStatuses.net.talos.dev" };
  for (const { metadata: { id } } of boot.resources.state.snapshot(kind)) {
    if (id.startsWith(`${TUNNEL}/`) && !ids.has(id)) boot.resources.remove(kind.type, id);
  }
  const current = all.filter(({ scope }) => scope === Scope.SCOPE_GLOBAL);
  const routed = current.filter(({ link }) => link !== TUNNEL);
  const publish = (id: string, addresses: readonly Address[]): void =>
    void boot.resources.put(
      "NodeAddresses.net.talos.dev",
      id,
      NodeAddressSpecSchema,
      create(NodeAddressSpecSchema, { addresses: addresses.map(prefixOf) }),
    );
  publish("default", routed.filter(({ link }) => link === "eth0"));
  for (const [id, addresses] of Object.entries({ current, routed, accumulative: current })) {
    publish(id, addresses);
    // The filters need the pod and service subnets of a configuration.
    if (!isConfigured(boot)) continue;
    publish(`${id}-no-k8s`, addresses.filter(({ link }) => link !== POD_BRIDGE));
    publish(`${id}-only-k8s`, addresses.filter(({ link }) => link === POD_BRIDGE));
  }
}

function addressesOf(boot: Boot): Address[] {
  const { address } = boot.core.hardware;
  const host = address.split(".").at(-1);
  const on = (link: string, ip: string, length: number, scope = Scope.SCOPE_GLOBAL): Address => (
    { link, ip, length, scope }
  );
  return [
    on("lo", "127.0.0.1", 8, Scope.SCOPE_HOST),
    on("lo", "::1", 128, Scope.SCOPE_HOST),
    ...isConfigured(boot)
      ? [
        // Talos forwards DNS queries of pods to this address.
        on("lo", "169.254.116.108", 32, Scope.SCOPE_HOST),
        on(POD_BRIDGE, `10.244.${host}.1`, 24),
        on("veth1c9e5a7f", `fe80::a4c1:${host}`, 64, Scope.SCOPE_LINK),
      ]
      : [],
    on("eth0", address, 24),
    on("eth0", `fe80::5054:ff:fe00:${host}`, 64, Scope.SCOPE_LINK),
    ...boot.tunnel === undefined ? [] : [on(TUNNEL, boot.tunnel.address, 64)],
  ];
}

function prefixOf({ ip, length }: Pick<Address, "ip" | "length">): NetIPPrefix {
  return create(NetIPPrefixSchema, { ip: ipBytes(ip), prefixLength: length });
}

/** The bytes of an IPv4 or IPv6 address. */
export function ipBytes(address: string): Uint8Array {
  return parseIpv4(address) ?? ipv6Bytes(address);
}
