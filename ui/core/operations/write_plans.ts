// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans the machine actions that are resource writes: set labels, add to a cluster, and remove from
 * the server.
 *
 * @module
 */

import type { Lookup } from "../../../lib/cosi/lookup.ts";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import { type MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineLabel } from "../../../resources/machine/machine.ts";
import { sameRecord } from "../../../lib/cosi/state/same_record.ts";
import { machineRef, type MachineRow } from "../fleet/row.ts";
import type { Api } from "../connection/api.ts";
import { operationPlan } from "../preview/operation.ts";
import type { Plan } from "../preview/proposal.ts";
import { creation, removal, update, type Write } from "../preview/steps.ts";
import { ctl } from "../text/safe.ts";

/** Above this number, one List call is cheaper than a Get call per machine. */
const MAX_SINGLE_READS = 16;

async function readFor<T extends ResourceType>(
  api: Lookup,
  type: T,
  rows: readonly MachineRow[],
): Promise<Map<string | undefined, Resource<T> | undefined>> {
  const found =
    await (rows.length > MAX_SINGLE_READS
      ? api.list(type)
      : Promise.all(rows.map(({ id }) => api.find(type, id))));
  return new Map(found.map((one) => [one?.metadata.id, one]));
}

/** Collects a write for each machine, or the reason why the machine is skipped. */
function forEach(rows: readonly MachineRow[], decide: (row: MachineRow) => Write | string) {
  const steps: Write[] = [];
  const skipped: string[] = [];
  for (const row of rows) {
    const decision = decide(row);
    if (typeof decision === "string") skipped.push(`${row.name}: ${decision}`);
    else steps.push({ ...decision, name: row.name });
  }
  return { steps, skipped, independent: true };
}

/**
 * Parses labels such as `a=b, c: d; e f="g, h"`. As in a selector, words after a value belong to it:
 * `room=hall 3`. Returns an error message for invalid input.
 */
export function parseLabels(text: string): Record<string, string> | string {
  const labels = new Map<string, string>();
  const item =
    /([^\s,;=:]*)(?:\s*[=:](?: +(?![^\s,;="]+=))?(?:"([^"]*)"|([^\s,;]+(?: +[^\s,;=:"]+(?= *(?:[,;\r\n]|$)| +[^\s=:]))*|)))?/g;
  // Convert single and typographic quotes to double quotes, except inside double quotes.
  const plain = text.replace(
    /"[^"]*"|(?<=[=:] *)['‘“„«]([^"]*?)['’”“»](?![^\s,;])/g,
    (whole, value) => value === undefined ? whole : `"${value}"`,
  );
  for (const [whole, name = "", quoted, value = quoted ?? ""] of plain.matchAll(item)) {
    if (whole === "") continue;
    if (!/^[\p{L}\p{N}_./-]+$/u.test(name)) {
      return `"${whole.trim()}" needs a name of letters, digits and _ . / -`;
    }
    if (quoted === undefined && value.startsWith('"')) {
      return `The value of "${name}" is missing its closing quote`;
    }
    if ((labels.get(name) ?? value) !== value) return `"${name}" has two values`;
    labels.set(name, value);
  }
  return Object.fromEntries(labels);
}

/** Sets and removes labels. Other labels are kept. */
export async function planLabels(
  api: Lookup,
  rows: readonly MachineRow[],
  set: Readonly<Record<string, string>>,
  dropped: readonly string[],
): Promise<Plan> {
  const all = await readFor(api, MachineLabel, rows);
  return {
    follow: [],
    notes: [
      "Machine classes select by label: a machine set that needs machines will take available machines that match.",
    ],
    ...forEach(rows, (row) => {
      const stored = all.get(row.id);
      const before = stored?.metadata.labels ?? {};
      const labels = {
        ...Object.fromEntries(Object.entries(before).filter(([name]) => !dropped.includes(name))),
        ...set,
      };
      if (!sameRecord(before, labels)) {
        return stored
          ? update(MachineLabel, stored, { labels })
          : creation(MachineLabel, row.id, { labels });
      }
      const brought = dropped.find((name) => name in row.labels && !Object.hasOwn(before, name));
      return brought
        ? `label "${brought}" cannot be removed: the machine's image, join token or provider sets it`
        : "its labels already have these values";
    }),
  };
}

/** Adds machines to a machine set. */
export async function planJoin(
  api: Api,
  rows: readonly MachineRow[],
  { metadata: { id: set, labels } }: Resource<typeof MachineSet>,
): Promise<Plan> {
  const nodes = await readFor(api, MachineSetNode, rows);
  const holderOf = ({ id, cluster }: MachineRow) =>
    nodes.get(id)?.metadata.labels[LABEL_CLUSTER] ?? cluster;
  const free = rows.filter((row) => !holderOf(row));
  const skipped = rows.filter(holderOf).map((row) =>
    `${row.name}: it is in cluster "${holderOf(row)}"`
  );
  if (free.length === 0) return { steps: [], skipped };
  const value = { cluster: labels[LABEL_CLUSTER] ?? "", set, add: free.map(({ id }) => id) };
  return {
    ...await operationPlan(api, `Add machines to ${set}`, { case: "scale", value }),
    command: ctl("cluster", "scale", value.cluster, "--set", set, "--add", value.add.join(",")),
    follow: free.map(machineRef),
    skipped,
  };
}

/** Removes machines that are not in a cluster from the server. */
export async function planRemoval(api: Lookup, rows: readonly MachineRow[]): Promise<Plan> {
  const [links, nodes] = await Promise.all([
    readFor(api, Link, rows),
    readFor(api, MachineSetNode, rows),
  ]);
  const plan = forEach(rows, ({ id, cluster }) => {
    const link = links.get(id);
    if (cluster || nodes.has(id)) return "remove it from its cluster first";
    return link ? removal(Link, link) : "it was already removed";
  });
  return {
    ...plan,
    follow: [],
    notes: [
      "Disks are not wiped. A machine that runs from boot media joins again within a few minutes.",
      "An installed machine has no join token, and joins again only after it is readmitted.",
    ],
    command: plan.steps.map(({ id }) => ctl("machine", "delete", id)).join("\n"),
  };
}
