// SPDX-License-Identifier: AGPL-3.0-or-later

/** Spreads machines over failure domains, and finds a domain that etcd cannot lose. @module */

import { LABEL_REGION, LABEL_ZONE } from "../labels.ts";

/** A cloud's zone and region, which a machine reports before it has a Node. */
const PLATFORM_LABELS: ReadonlyMap<string, string> = new Map([
  ["topology.kubernetes.io/zone", LABEL_ZONE],
  ["topology.kubernetes.io/region", LABEL_REGION],
]);

/** The domain of a machine by its own labels; empty if it is unknown. */
export function machineDomainOf(label: string, labels: Readonly<Record<string, string>>): string {
  const value = Object.hasOwn(labels, label) ? labels[label] : undefined;
  return value || labels[PLATFORM_LABELS.get(label) ?? ""] || "";
}

/** The machines that a set has already, by the label that names their domains. */
export interface Spread {
  readonly label: string;
  /** The domain of each machine. */
  readonly present: readonly string[];
}

/** The number of machines in each domain. Those in unknown domains count as one, with an empty name. */
export type DomainSizes = Map<string, number>;

/** Counts the machines of each domain. */
export function domainSizesOf(domains: Iterable<string>): DomainSizes {
  const sizes: DomainSizes = new Map();
  for (const domain of domains) sizes.set(domain, (sizes.get(domain) ?? 0) + 1);
  return sizes;
}

/**
 * Takes candidates one at a time, and updates `sizes`: to join, from the smallest domain, and to
 * leave, from the largest. Among equals, an unknown domain joins last and leaves first, and then the
 * candidates' order decides. A larger `count` only appends to the result.
 */
export function takeEvenly<T>(
  direction: "join" | "leave",
  candidates: readonly T[],
  count: number,
  domainOf: (candidate: T) => string,
  sizes: DomainSizes,
): T[] {
  const step = direction === "join" ? 1 : -1;
  const queues = Map.groupBy([...candidates.entries()].reverse(), ([, each]) => domainOf(each));
  const taken: T[] = [];
  while (taken.length < count) {
    let best: { domain: string; cost: number; at: number; candidate: T } | undefined;
    for (const [domain, queue] of queues) {
      const next = queue.at(-1);
      if (next === undefined) continue;
      const [at, candidate] = next;
      const cost = step * ((sizes.get(domain) ?? 0) + (domain === "" ? 0.5 : 0));
      if (best === undefined || (cost - best.cost || at - best.at) < 0) {
        best = { domain, cost, at, candidate };
      }
    }
    if (best === undefined) break;
    taken.push(best.candidate);
    queues.get(best.domain)?.pop();
    sizes.set(best.domain, (sizes.get(best.domain) ?? 0) + step);
  }
  return taken;
}
