// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Computes a machine's hardware fingerprint from the MAC addresses of its physical network
 * interfaces.
 *
 * @module
 */

import { createHash } from "node:crypto";
import type { LinkStatusSpec } from "../../../proto/gen/talos/resource/network_pb.ts";
import { isPhysical } from "../inventory/inventory.ts";

/** The permanent MAC addresses of the physical network interfaces, in hexadecimal, sorted. */
export function physicalMacAddresses(links: readonly LinkStatusSpec[]): readonly string[] {
  const addresses = links.filter(isPhysical)
    .map(({ permanentAddr, hardwareAddr }) =>
      (permanentAddr.length > 0 ? permanentAddr : hardwareAddr).toHex()
    )
    .filter((address) => /[^0]/.test(address));
  return [...new Set(addresses)].sort();
}

/** The SHA-256 of the concatenated MAC address bytes; empty if there are no addresses. */
export function fingerprintOf(cards: readonly string[]): string {
  if (cards.length === 0) return "";
  return createHash("sha256").update(Uint8Array.fromHex(cards.join(""))).digest("hex");
}

/**
 * Whether a stored fingerprint matches these MAC addresses. Earlier releases hashed the addresses
 * as text (`52:54:00:…`), one per line.
 */
export function isFingerprintOf(fingerprint: string, cards: readonly string[]): boolean {
  if (fingerprint === "" || cards.length === 0) return false;
  const lines = cards.map((address) => address.match(/../g)?.join(":")).join("\n");
  const former = createHash("sha256").update(lines).digest("hex");
  return fingerprint === fingerprintOf(cards) || fingerprint === former;
}
