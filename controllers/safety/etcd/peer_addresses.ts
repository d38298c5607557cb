// SPDX-License-Identifier: AGPL-3.0-or-later

/** Compares the peer URLs of an etcd member with the addresses of its machine. @module */

import { canonicalAddress } from "../../../lib/lang/ip.ts";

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
