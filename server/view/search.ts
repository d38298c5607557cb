// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The web UI's search over clusters, machines and other resources, by name, address, serial number
 * or label.
 *
 * @module
 */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { CodedError } from "../../lib/base/errors.ts";
import { compareNames } from "../../lib/base/words.ts";
import { type Metadata, refOf } from "../../lib/cosi/resource.ts";
import { longLoops } from "../../lib/cosi/state/slices.ts";
import { peekResource, type StateView } from "../../lib/cosi/typed.ts";
import type { SearchReplySchema, SearchRequest } from "../../proto/gen/batuta/view_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { MachineSetStatus } from "../../resources/cluster/machine_set_statuses.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_DISABLED } from "../../resources/labels.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import { InfraProvider } from "../../resources/provider/infra_provider.ts";
import type { Row } from "./fleet/row.ts";
import type { Fleet } from "./fleet/table.ts";
import type { FilteredView } from "./filtered_view.ts";

const MAX_TEXT = 256;

type Thing = Pick<Row, "metadata"> & Partial<Row>;

/**
 * Searches resources. Exact matches rank first, then name prefixes, name substrings, and matches in
 * other fields.
 */
export async function search(
  state: StateView,
  fleet: Fleet,
  filteredView: FilteredView,
  { text, limit }: SearchRequest,
): Promise<MessageInitShape<typeof SearchReplySchema>> {
  if (text.length > MAX_TEXT) {
    throw new CodedError(
      "invalidArgument",
      `Cannot search: the text has ${text.length} characters, the limit is ${MAX_TEXT}`,
    );
  }
  const phrase = text.trim().toLowerCase();
  if (phrase === "") return {};
  const words = [...new Set(phrase.split(/\s+/))];
  const most = Math.min(limit || 20, 100);
  const lease = fleet({});
  const kinds: Iterable<Thing>[] = [
    state.snapshot(Cluster),
    (await lease.refresh().finally(lease[Symbol.dispose])).values(),
    ...[MachineSet, MachineClass, ConfigPatch, InfraProvider].map((type) => state.snapshot(type)),
  ];
  const best: { thing: Thing; name: string; match: string; rank: number }[] = [];
  let [total, steps] = [0, 0];
  for (const [kind, things] of kinds.entries()) {
    for (const thing of things) {
      const pause = longLoops.step(steps++);
      if (pause !== undefined) await pause;
      if (!filteredView.has(thing.metadata)) continue;
      const name = thing.name || thing.metadata.annotations.name || thing.metadata.id;
      const match = findMatch(thing, name, words);
      if (match === undefined) continue;
      total++;
      const found = (match || name).toLowerCase();
      const rank = kind +
        kinds.length * (found === phrase ? 0 : match ? 3 : found.startsWith(phrase) ? 1 : 2);
      const after = best.findLastIndex((other) =>
        (other.rank - rank || compareNames(other.name, name)) <= 0
      );
      best.splice(after + 1, 0, { thing, name, match, rank });
      if (best.length > most) best.pop();
    }
  }
  const hits = best.map(({ thing: { metadata, stage }, name, match }) => ({
    ref: refOf(metadata, metadata.id),
    name,
    match,
    state: stage ?? stateOf(state, metadata),
    cluster: metadata.labels[LABEL_CLUSTER] ?? "",
  }));
  return { hits, total };
}

/**
 * Returns the field with the first word that is not in the name, or "" if the name has all words;
 * `undefined` if any word is not found.
 */
function findMatch(
  { metadata, addresses = "", serial = "" }: Thing,
  name: string,
  words: readonly string[],
): string | undefined {
  const rest = words.filter((word) => !name.toLowerCase().includes(word));
  if (rest.length === 0) return "";
  const texts = [
    metadata.id,
    ...addresses.split(" "),
    serial,
    metadata.annotations.description ?? "",
  ];
  // Every resource has system labels, so ignore label domains unless a search word contains "/".
  const isWhole = rest.some((word) => word.includes("/"));
  for (const key in metadata.labels) {
    texts.push(`${isWhole ? key : key.slice(key.indexOf("/") + 1)}=${metadata.labels[key]}`);
  }
  const all = texts.join("\n").toLowerCase();
  if (!rest.every((word) => all.includes(word))) return undefined;
  return texts.find((text) => text.toLowerCase().includes(rest[0] ?? ""))?.slice(0, MAX_TEXT)
    .toWellFormed();
}

function stateOf(state: StateView, { type, id, phase, labels }: Metadata): string {
  if (phase === "tearingDown") return "being removed";
  if (type !== Cluster.type && type !== MachineSet.type) {
    return LABEL_DISABLED in labels ? "disabled" : "";
  }
  const status = type === Cluster.type
    ? peekResource(state, ClusterStatus, id)
    : peekResource(state, MachineSetStatus, id);
  return status?.spec.ready ? "ready" : "not ready";
}
