// SPDX-License-Identifier: AGPL-3.0-or-later

/** Adds and removes system extensions, after a check against the image factory. @module */

import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { ctl } from "../../../lib/base/shell.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { draftOf, findResource, findResources, selectionOf } from "../../../lib/cosi/typed.ts";
import type { Change } from "../../../proto/gen/batuta/preview_pb.ts";
import {
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { TalosExtensions } from "../../../resources/media/media.ts";
import { ExtensionsConfiguration } from "../../../resources/talos/extensions.ts";
import {
  findExtensions,
  findNearestExtension,
} from "../../../resources/talos/renamed_extensions.ts";
import { extensionNames } from "../../../resources/talos/upgrade_rules.ts";
import { extensionsIdOf, targetOf } from "../../../resources/templates/ids.ts";
import type { Pairs } from "../../../resources/templates/model.ts";
import { readCluster } from "../cluster/list.ts";
import { applyChange } from "../plan/change_set.ts";
import { creationOf } from "../plan/review.ts";
import { readList } from "../usage.ts";
import { type Member, type Scope, selects } from "./scope.ts";

/** A list of extensions. */
export type List = Resource<typeof ExtensionsConfiguration>;

/** The extensions to add and to remove. */
export interface ExtensionEdits {
  readonly added: readonly string[];
  readonly removed: readonly string[];
}

/** The full names under which the factory offers extensions. */
export function offeredNames(
  names: readonly string[],
  offered: readonly string[],
  talos: string,
): string[] {
  return extensionNames(names).map((name) => {
    const [found, ...others] = findExtensions(name, offered);
    if (found !== undefined && others.length === 0) return found;
    const nearest = found === undefined
      ? findNearestExtension(name, offered)
      : [found, ...others].join('" or "');
    throw new CodedError(
      "notFound",
      `Cannot find extension "${name}" in the image factory for Talos ${talos}: ${
        nearest
          ? `did you mean "${nearest}"?`
          : `see "${ctl("get", "talosextensions", talos, "-o", "yaml")}"`
      }`,
    );
  });
}

/** Like {@linkcode offeredNames}. Without the factory's list, it warns and keeps the names. */
export async function checkExtensions(
  state: State,
  talos: string,
  names: readonly string[],
): Promise<readonly string[]> {
  if (names.length === 0) return names;
  let reason = `the image factory has no list for Talos ${talos}`;
  try {
    const list = await findResource(state, TalosExtensions, talos);
    const offered = list?.spec.items.map(({ name }) => name) ?? [];
    if (offered.length > 0) return offeredNames(names, offered, talos);
  } catch (error) {
    if (codeOf(error) !== "unavailable") throw error;
    reason = formatError(error);
  }
  console.error(`batuta: warning: the names of the extensions are not checked: ${reason}`);
  return names;
}

function depthOf(labels: Pairs): number {
  return LABEL_CLUSTER_MACHINE in labels ? 2 : Number(LABEL_MACHINE_SET in labels);
}

/** The extensions that a machine has, unless a list is narrower than `depth`. */
function inheritedBy(member: Member, lists: readonly List[], depth: number): string[] | undefined {
  const own = lists.filter(({ metadata }) => selects(metadata.labels, member));
  const deepest = Math.max(...own.map(({ metadata }) => depthOf(metadata.labels)));
  if (deepest > depth) return undefined;
  if (own.length === 0) return member.spec.schematic?.extensions ?? [];
  return own.filter(({ metadata }) => depthOf(metadata.labels) === deepest)
    .flatMap(({ spec }) => spec.extensions);
}

/**
 * Edits the extensions of every machine in the scope. The narrowest list replaces all others, so
 * narrower lists are edited too, and a new list starts with the extensions that its machines have.
 */
export function editExtensions(
  { labels, members }: Scope<Member>,
  lists: readonly List[],
  { added, removed }: ExtensionEdits,
): Change[] {
  const depth = depthOf(labels);
  const inside = lists.filter(({ metadata: { labels: own } }) =>
    targetOf(own) === targetOf(labels) ||
    depthOf(own) > depth && (depth === 0 || members.some((member) => selects(own, member)))
  );
  const hasList = inside.some(({ metadata }) => depthOf(metadata.labels) === depth);
  const inherited = hasList
    ? []
    : extensionNames(members.flatMap((member) => inheritedBy(member, lists, depth) ?? []));
  const present = extensionNames([...inherited, ...inside.flatMap(({ spec }) => spec.extensions)]);
  const isSame = (a: string, b: string) =>
    findExtensions(a, [b]).length + findExtensions(b, [a]).length > 0;
  const absent = removed.find((name) => !present.some((each) => isSame(name, each)));
  if (absent !== undefined) {
    throw new CodedError(
      "notFound",
      `Cannot remove extension "${absent}": the machines have ${present.join(", ") || "none"}`,
    );
  }
  const edit = (before: readonly string[]) => {
    const kept = before.filter((name) => !removed.some((each) => isSame(each, name)));
    const fresh = added.filter((name) => !kept.some((each) => isSame(name, each)));
    return { extensions: [...kept, ...fresh] };
  };
  const content = { spec: edit(inherited), labels };
  return [
    ...hasList ? [] : [creationOf(ExtensionsConfiguration, extensionsIdOf(labels), content)],
    ...inside.map(({ metadata, spec }) =>
      applyChange(draftOf(ExtensionsConfiguration, metadata, { spec: edit(spec.extensions) }))
    ),
  ];
}

/** The lists of a cluster. */
export async function readLists(state: State, cluster: string): Promise<List[]> {
  const own = selectionOf({ [LABEL_CLUSTER]: cluster });
  return (await findResources(state, ExtensionsConfiguration, own))
    .filter(({ metadata }) => metadata.phase === "running");
}

/** The changes of the option `--extension`, in which `name-` removes an extension. */
export async function extensionChanges(
  state: State,
  scope: Scope<Member>,
  words: readonly string[] | undefined,
): Promise<Change[]> {
  const names = extensionNames(readList(words));
  if (names.length === 0) return [];
  const cluster = scope.labels[LABEL_CLUSTER];
  if (cluster === undefined) {
    throw new CodedError(
      "failedPrecondition",
      "Cannot set the extensions of a machine that is in no cluster: " +
        'pass --extension to "batuta ctl cluster create" or "batuta ctl media"',
    );
  }
  const { talosVersion } = (await readCluster(state, cluster)).spec;
  const { added = [], removed = [] } = Object.groupBy(
    names,
    (name) => name.endsWith("-") ? "removed" : "added",
  );
  return editExtensions(scope, await readLists(state, cluster), {
    added: await checkExtensions(state, talosVersion, added),
    removed: removed.map((name) => name.slice(0, -1)),
  });
}
