// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the file of each node. The host name, each static address and the file's name are votes, so
 * that a file with one changed or mistaken value still reaches its node.
 *
 * @module
 */

import { basename } from "node:path";
import {
  addressValueOf,
  uniqueValuesOf,
} from "../../../controllers/safety/config_risk/unique_values.ts";
import { MAIN_KIND } from "../../../talos/config/schema/schema.ts";
import { pickText } from "../../../talos/config/validate/checks.ts";
import type { KnownNode } from "../change/changed_node.ts";
import type { RenderedFile } from "./files.ts";

/** A node, which without a cluster has a file too. */
export type MatchedNode = KnownNode & { readonly file?: RenderedFile };

/** Any two votes outweigh a third. */
const WEIGHTS = { hostname: 5, address: 4, path: 3 };

const ROLE_FILE = /(?:^|[-_./\\])(?:control-?planes?|workers?)$/i;

export function hostnameOf({ documents }: RenderedFile): string {
  return documents.map(({ kind, value }) =>
    kind === "HostnameConfig"
      ? pickText(value, "hostname")
      : kind === MAIN_KIND
      ? pickText(value, "machine.network.hostname")
      : ""
  ).find(Boolean) ?? "";
}

function namesOf(hostname: string): string[] {
  const name = hostname.toLowerCase();
  return name === "" ? [] : [name, name.replace(/\..*/, "")];
}

function keysOfNode(node: MatchedNode): string[] {
  const { live, file } = node;
  if (file) {
    return [...namesOf(hostnameOf(file)), ...uniqueValuesOf(file.documents), `file ${file.stem}`];
  }
  const { nodename, domainname, addresses } = node;
  const hostname = live?.hostname ?? node.name;
  return [
    ...[hostname, nodename, domainname && `${hostname}.${domainname}`].flatMap(namesOf),
    ...[...live ? [live.address] : [], ...addresses].map(addressValueOf),
  ];
}

/** Generators put the cluster's name before the node's, or name a folder after the node. */
function keysOfPath(stem: string): string[] {
  const ends = stem.toLowerCase().split(/[/\\]/).reverse().flatMap((name) =>
    [0, ...name.matchAll(/[-_.]/g).map(({ index }) => index + 1)].map((at) => name.slice(at))
  );
  return [`file ${stem}`, ...ends.flatMap((end) => [end, addressValueOf(end)])];
}

/** Whether a file is one for all nodes of a role, as `talosctl gen config` writes. */
function isRoleFile(file: RenderedFile): boolean {
  return ROLE_FILE.test(basename(file.stem)) && hostnameOf(file) === "" &&
    uniqueValuesOf(file.documents).length === 0;
}

export function matchFiles<N extends MatchedNode>(
  nodes: readonly N[],
  files: readonly RenderedFile[],
): Map<N, RenderedFile> {
  const holders = Map.groupBy(
    nodes.flatMap((node) => [...new Set(keysOfNode(node))].map((key) => ({ key, node }))),
    ({ key }) => key,
  );
  const holderOf = (keys: readonly string[]): N | undefined =>
    keys.map((key) => holders.get(key)).find((found) => found?.length === 1)?.[0]?.node;
  const claims = files.flatMap((file) => {
    const scores = new Map<N, number>();
    const vote = (node: N | undefined, weight: number) =>
      node && scores.set(node, (scores.get(node) ?? 0) + weight);
    vote(holderOf(namesOf(hostnameOf(file))), WEIGHTS.hostname);
    const addressed = new Set(uniqueValuesOf(file.documents).map((value) => holderOf([value])));
    for (const node of addressed) vote(node, WEIGHTS.address);
    vote(holderOf(keysOfPath(file.stem)), WEIGHTS.path);
    return [...scores].map(([node, score]) => ({ file, node, score }));
  });
  const matches = new Map<N, RenderedFile>();
  const used = new Set<RenderedFile>();
  for (const { file, node } of claims.sort((a, b) => b.score - a.score)) {
    if (matches.has(node) || used.has(file)) continue;
    matches.set(node, file);
    used.add(file);
  }
  const isOnlyPair = nodes.length === 1 && files.length === 1;
  const shared = Map.groupBy(
    files.filter((file) => !used.has(file) && (isOnlyPair || isRoleFile(file))),
    ({ role }) => role,
  );
  for (const node of nodes.filter((each) => !matches.has(each))) {
    const [file, other] = shared.get(node.role) ?? [];
    if (file && !other) matches.set(node, file);
  }
  return matches;
}
