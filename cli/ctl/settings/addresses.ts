// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the addresses and interfaces that network settings name. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { parseIp, subnetContains } from "../../../lib/lang/ip.ts";
import { usageError } from "../../usage.ts";
import { readList } from "../usage.ts";
import type { LinkedMachine } from "./live_network.ts";

/** Whether the values of an option are the word that removes a setting. */
export function isNone(values: readonly string[] = []): boolean {
  return readList(values).join().toLowerCase() === "none";
}

/** Parses an IP address without a prefix length. */
export function readAddress(option: string, text: string): string {
  const ip = parseIp(text.trim());
  if (ip !== undefined) return ip.toString();
  throw usageError(`${option} must be an IP address such as 192.0.2.10: got "${text}"`);
}

/**
 * The given interface; or else the one that is in the subnet of an address, the only one that has
 * addresses, or the only one that is up. The server's plan checks a given name.
 */
export function chooseInterface(
  machines: readonly LinkedMachine[],
  given: string | undefined,
  addresses: readonly string[] = [],
): string {
  if (given !== undefined) {
    if (/^[\w.-]+$/.test(given.trim())) return given.trim();
    throw usageError(`--interface must be a name such as eth0: got "${given}"`);
  }
  const links = machines.flatMap(({ links = [] }) => links);
  const inSubnet = links.filter(({ prefix }) =>
    addresses.some((address) => subnetContains(prefix, address.replace(/\/.*/, "")))
  );
  const up = machines.flatMap(({ spec }) => spec.network?.networkLinks ?? [])
    .filter(({ linkUp }) => linkUp).map(({ linuxName: name }) => ({ name }));
  // A new subnet may be meant for an interface that has no address yet.
  const fallback = links.length > 0 && up.length < 2 ? links : up;
  const names = new Set((inSubnet.length > 0 ? inSubnet : fallback).map(({ name }) => name));
  const [only] = names;
  if (only !== undefined && names.size === 1) return only;
  throw new CodedError(
    "failedPrecondition",
    `Cannot choose a network interface, because ${
      names.size === 0 ? "none is" : `${[...names].join(" and ")} are`
    } up: pass --interface`,
  );
}
