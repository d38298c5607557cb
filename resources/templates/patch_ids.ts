// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps the IDs of a template's patches when its lists change.
 *
 * A generated ID starts with the patch's position, and patches apply in the order of their IDs. So
 * a stored patch keeps its ID, and a new one gets a weight between its neighbors, such as `200.5`.
 * The patches of a scope always end up in the order of their rendered IDs.
 *
 * @module
 */

import type { Metadata } from "../../lib/cosi/resource.ts";
import { ConfigPatch } from "../config/config_patch.ts";
import { LABEL_CLUSTER } from "../labels.ts";
import { type Existing, ofType } from "./existing.ts";
import { targetOf, withoutWeight, withWeight } from "./ids.ts";
import { isHandMade, storedRecord } from "./record.ts";
import type { RenderedResource } from "./render.ts";

/** Without room at this precision, the patches are numbered anew. */
const MAX_DECIMALS = 6;

/** The weight with the fewest decimals that leaves room for `count` patches in all. */
function weightBetween(low: number, high: number, count: number): number | undefined {
  const ideal = low + (high - low) / (count + 1);
  return Array.from({ length: MAX_DECIMALS + 1 }, (_, decimals) => Number(ideal.toFixed(decimals)))
    .find((weight) => low < weight && weight < high);
}

/** For each wanted ID, the stored ID that it keeps. As many as possible stay, in their order. */
function matchIds(wanted: readonly string[], stored: readonly string[]): (string | undefined)[] {
  const byName = Map.groupBy(stored.toSorted().reverse(), withoutWeight);
  type Link = { readonly at: number; readonly id: string; readonly before: Link | undefined };
  // The chain of each length that ends with the lowest ID.
  const chains: Link[] = [];
  for (const [at, own] of wanted.entries()) {
    for (const id of byName.get(withoutWeight(own)) ?? []) {
      const length = chains.findLastIndex((chain) => chain.id < id) + 1;
      if (chains[length]?.id !== id) chains[length] = { at, id, before: chains[length - 1] };
    }
  }
  const kept = wanted.map((): string | undefined => undefined);
  for (let link = chains.at(-1); link !== undefined; link = link.before) kept[link.at] = link.id;
  return kept;
}

/** The IDs for adjacent patches with generated IDs, between two IDs that cannot change. */
function placeRun(
  run: readonly Metadata[],
  stored: readonly string[],
  after: string | undefined,
  before: string | undefined,
): string[] {
  const rendered = run.map(({ id }) => id);
  const fits = (id: string) => (after ?? "") < id && (before === undefined || id < before);
  const kept = matchIds(rendered, stored.filter(fits));
  if (kept.every((id) => id === undefined)) return rendered;
  const ids: string[] = [];
  for (const [at, { id }] of run.entries()) {
    const next = kept.findIndex((each, index) => index >= at && each !== undefined);
    const count = (next < 0 ? run.length : next) - at;
    const [previous, own] = [parseFloat(ids.at(-1) ?? after ?? ""), parseFloat(id)];
    const limit = parseFloat(kept[next] ?? before ?? "");
    const high = Number.isNaN(limit) ? Infinity : limit;
    const low = Number.isNaN(previous) ? Math.min(own, Math.ceil(high)) - 1 : previous;
    const weight = low < own && own < high
      ? own
      : weightBetween(low, Math.min(high, Math.floor(low) + count + 1), count);
    const placed = kept[at] ?? (weight && withWeight(weight, withoutWeight(id)));
    if (!placed || !fits(placed) || placed <= (ids.at(-1) ?? "")) return rendered;
    ids.push(placed);
  }
  return ids;
}

/** The resources of a template, with the IDs that its patches have or get in this cluster. */
export function withStoredPatchIds(
  cluster: string,
  resources: readonly RenderedResource[],
  existing: Existing,
): readonly RenderedResource[] {
  const patches = resources.filter(({ metadata }) => metadata.type === ConfigPatch.type);
  const fixed = new Set(patches.flatMap((each) => each.isPositioned ? [] : each.metadata.id));
  const record = storedRecord(existing);
  const stored = Map.groupBy(
    ofType(existing, ConfigPatch).map(({ metadata }) => metadata).filter((metadata) =>
      metadata.labels[LABEL_CLUSTER] === cluster && metadata.phase === "running" &&
      !isHandMade(metadata, record) && !fixed.has(metadata.id) &&
      withoutWeight(metadata.id) !== metadata.id
    ),
    ({ labels }) => targetOf(labels),
  );
  const ids = new Map<string, string>();
  for (const [target, list] of Map.groupBy(patches, ({ metadata }) => targetOf(metadata.labels))) {
    const candidates = stored.get(target)?.map(({ id }) => id) ?? [];
    const sorted = list.map(({ metadata }) => metadata).sort((a, b) => a.id < b.id ? -1 : 1);
    let [run, after]: [Metadata[], string | undefined] = [[], undefined];
    for (const patch of [...sorted, undefined]) {
      if (patch !== undefined && !fixed.has(patch.id)) {
        run.push(patch);
        continue;
      }
      const placed = placeRun(run, candidates, after, patch?.id);
      run.forEach(({ id }, at) => ids.set(id, placed[at] ?? id));
      [run, after] = [[], patch?.id];
    }
  }
  return resources.map((each) => {
    const id = each.isPositioned ? ids.get(each.metadata.id) : undefined;
    return id === undefined ? each : { ...each, metadata: { ...each.metadata, id } };
  });
}
