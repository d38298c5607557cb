// SPDX-License-Identifier: AGPL-3.0-or-later

/** Compares the peer URLs of an etcd member with the addresses of its machine. @module */

import { canonicalAddress, formatIp } from "../../../lib/lang/ip.ts";
import { type NetIPPrefix } from "../../../proto/gen/talos/common_pb.ts";
import { NetworkConfigLayer } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { type AddressSpecSpec } from "../../../proto/gen/talos/resource/network_pb.ts";

/** The IP addresses in peer URLs. */
export function peerAddressesOf(peerUrls: readonly string[]): string[] {
  return peerUrls.flatMap((url) =>
    canonicalAddress(URL.parse(url)?.hostname.replace(/^\[|\]$/g, "") ?? "") ?? []
  );
}

/** The addresses of a member, if its machine has others and none of these. */
export function lostPeerAddresses(
  peerUrls: readonly string[],
  addresses: readonly string[],
): string[] {
  const peers = peerAddressesOf(peerUrls);
  return addresses.length === 0 || peers.some((peer) => addresses.includes(peer)) ? [] : peers;
}

/** The platforms on which the site's own DHCP server answers. A cloud ties an address to its machine. */
const OWN_NETWORKS = ["metal", "nocloud", "vmware"];

/** The peer addresses of an etcd member that a DHCP server could give to another machine. */
export function findLeasedPeers(
  platform: string,
  addresses: readonly AddressSpecSpec[],
  peerUrls: readonly string[],
): NetIPPrefix[] {
  if (!OWN_NETWORKS.includes(platform)) return [];
  const peers = peerAddressesOf(peerUrls);
  return addresses.filter(({ configLayer }) => configLayer === NetworkConfigLayer.CONFIG_OPERATOR)
    .flatMap(({ address }) => address ?? [])
    .filter(({ ip }) => peers.includes(formatIp(ip)));
}
