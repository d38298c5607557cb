// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the addresses and interfaces that network settings name. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { parseIp } from "../../../lib/lang/ip.ts";
import type { MachineStatus } from "../../../resources/machine/machine.ts";
import { usageError } from "../../usage.ts";
import { readList } from "../usage.ts";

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
 * The given interface, or else the only one that is up on all machines. Machines report only their
 * physical interfaces, so the server's plan checks a given name, which may be a bond or a VLAN.
 */
export function chooseInterface(
  machines: readonly Resource<typeof MachineStatus>[],
  given: string | undefined,
): string {
  if (given !== undefined) {
    if (/^[\w.-]+$/.test(given.trim())) return given.trim();
    throw usageError(`--interface must be a name such as eth0: got "${given}"`);
  }
  const names = new Set(
    machines.flatMap(({ spec }) =>
      (spec.network?.networkLinks ?? []).filter(({ linkUp }) => linkUp).map((link) =>
        link.linuxName
      )
    ),
  );
  const [only] = names;
  if (only !== undefined && names.size === 1) return only;
  throw new CodedError(
    "failedPrecondition",
    `Cannot choose a network interface, because ${
      names.size === 0 ? "none is" : `${[...names].join(" and ")} are`
    } up: pass --interface`,
  );
}
