// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds a new control plane whose address the workers of another cluster still have for one of their
 * former control planes. KubePrism checks only that an address accepts connections.
 *
 * @module
 */

import { type Labelled, lookup, type ReaderOf } from "../../../lib/cosi/inputs.ts";
import { canonicalAddress } from "../../../lib/lang/ip.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { ClusterIndependence } from "../../../resources/risk/independence.ts";
import type { Risk } from "../risk_decision.ts";

/** The types that this module reads. */
export const LISTED_SOURCES = lookup(ClusterIndependence);

/**
 * Checks a machine that has no configuration yet. Separate networks may use the same address, so no
 * risk is certain. The other cluster stays unnamed, because the reader may have no access to it.
 *
 * @param prefixes The addresses that the machine has or gets.
 */
export async function readListedAddressRisks(
  { metadata: { labels } }: Labelled,
  prefixes: readonly string[],
  reader: ReaderOf<{ listed: typeof LISTED_SOURCES }>,
): Promise<Risk[]> {
  if (!(LABEL_CONTROL_PLANE_ROLE in labels)) return [];
  const own = new Set(prefixes.flatMap((each) => canonicalAddress(each.replace(/\/.*/, "")) ?? []));
  const stale = (await reader.list(ClusterIndependence))
    .flatMap(({ metadata, spec }) =>
      metadata.id === labels[LABEL_CLUSTER] ? [] : spec.staleAddresses
    );
  return [...own.intersection(new Set(stale))].map((address) => ({
    reason: RiskReason.AddressStillListed(
      `workers of another cluster still have ${address} as the address of a former control plane: ` +
        "if they share a network with this machine, they call its API server and lose their own",
    ),
    advice: 'let those workers catch up ("batuta ctl doctor" names them), or use another address',
    isCertain: false,
    change: address,
  }));
}
