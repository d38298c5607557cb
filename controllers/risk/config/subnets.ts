// SPDX-License-Identifier: AGPL-3.0-or-later

/** Compares addresses and subnets. @module */

import { BlockList, isIP } from "node:net";

/** Whether a subnet contains an address or the whole of another subnet; false for invalid texts. */
export function contains(subnet: string, other: string): boolean {
  const [base = "", bits = ""] = subnet.split("/");
  const [address = "", otherBits = "128"] = other.split("/");
  const family = isIP(base);
  if (family === 0 || family !== isIP(address) || !/^\d+$/.test(bits)) return false;
  if (Number(bits) > Math.min(Number(otherBits), family === 4 ? 32 : 128)) return false;
  const list = new BlockList();
  const type = family === 4 ? "ipv4" : "ipv6";
  list.addSubnet(base, Number(bits), type);
  return list.check(address, type);
}
