// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads what a machine's status lacks of its network: the link of each address, and its name servers. @module */

import { codeOf } from "../../../lib/base/errors.ts";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResources, selectionOf } from "../../../lib/cosi/typed.ts";
import { formatIp } from "../../../lib/lang/ip.ts";
import { LABEL_CACHED_MACHINE } from "../../../resources/labels.ts";
import type { MachineStatus } from "../../../resources/machine/machine.ts";
import { TalosAddressStatus, TalosResolverStatus } from "../../../resources/talos_cache/network.ts";

type Status = Resource<typeof MachineStatus>;

/** A machine with the addresses at which other hosts reach it. */
export interface LinkedMachine extends Status {
  readonly links?: readonly { readonly name: string; readonly prefix: string }[];
}

function readCopies<T extends ResourceType>(state: State, type: T, { metadata }: Status) {
  return findResources(state, type, selectionOf({ [LABEL_CACHED_MACHINE]: metadata.id }))
    .catch((error) => {
      // A role on one cluster cannot read those of a free machine.
      if (codeOf(error) !== "permissionDenied") throw error;
      return [];
    });
}

/** Adds the links, which may be bonds, bridges or VLANs. */
export async function withLinks<M extends Status>(
  state: State,
  machine: M,
): Promise<M & LinkedMachine> {
  const links = (await readCopies(state, TalosAddressStatus, machine))
    .map(({ spec: { linkName: name, address } }) => ({
      name,
      prefix: `${formatIp(address?.ip ?? new Uint8Array())}/${address?.prefixLength}`,
    }))
    // A cloud's public address is on no link.
    .filter(({ name, prefix }) =>
      name !== "external" && machine.spec.network?.addresses.includes(prefix)
    );
  return { ...machine, links };
}

/** The name servers that the machine uses now. */
export async function readNameservers(state: State, machine: Status): Promise<string[]> {
  const servers = (await readCopies(state, TalosResolverStatus, machine))
    .flatMap((
      { spec },
    ) => [...spec.dnsServers, ...spec.nameServers.flatMap(({ addr }) => addr ?? [])]);
  return [...new Set(servers.map(({ ip }) => formatIp(ip)))].filter(Boolean);
}
