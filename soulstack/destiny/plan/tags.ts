// SPDX-License-Identifier: AGPL-3.0-or-later

/** Selects the tasks of a run by their tags, with the rules of Ansible's `--tags`. @module */

import { sourceError, type SourcePosition, suggest } from "../finding.ts";
import { chainOf, type Entry } from "./outline.ts";

/** The tags to run and the tags to skip. An empty `only` selects every task. */
export interface TagSelection {
  readonly only: readonly string[];
  readonly skip: readonly string[];
}

const BUILT_IN = ["all", "tagged", "untagged", "always", "never"];

/** Parses repeated and comma-separated option values. Returns `undefined` if there is no tag. */
export function parseTags(
  only: readonly string[] = [],
  skip: readonly string[] = [],
): TagSelection | undefined {
  const split = (lists: readonly string[]) =>
    [...new Set(lists.flatMap((list) => list.split(/[\s,]+/)))].filter(Boolean);
  const tags = { only: split(only), skip: split(skip) };
  return tags.only.length + tags.skip.length > 0 ? tags : undefined;
}

/** Returns the tags of a task, with those that it inherits. */
export function tagsOf(entry: Entry): string[] {
  return chainOf(entry).flatMap(({ task }) => task.tags);
}

function matches(tags: readonly string[], wanted: readonly string[]): boolean {
  return wanted.some((tag) =>
    tag === "all" || tags.includes(tag) || tag === (tags.length > 0 ? "tagged" : "untagged")
  );
}

function isSelected(entry: Entry, { only, skip }: TagSelection, out: ReadonlySet<Entry>): boolean {
  const tags = tagsOf(entry);
  const isNamed = (wanted: readonly string[]) => tags.some((tag) => wanted.includes(tag));
  const isAlways = tags.includes("always");
  if (isAlways ? isNamed(skip) : matches(tags, skip)) return false;
  if (tags.includes("never")) return isNamed(only);
  if (isAlways || only.length === 0 || matches(tags, only)) return true;
  // A selected task keeps its handlers, and the assertions that guard the run stay in force.
  return [...entry.onchanges, ...entry.onfail, ...entry.cleanup?.body ?? []].some((source) =>
    !out.has(source)
  ) ||
    entry.task.action.kind === "assert" && entry.reads.every((source) => !out.has(source));
}

/**
 * Returns the tasks that do not run, and whether a run without a selection would include any.
 *
 * @throws SourceError if no task has one of the tags.
 */
export function selectTasks(
  leaves: readonly Entry[],
  selection: TagSelection = { only: [], skip: [] },
  place: SourcePosition,
): { deselected: ReadonlySet<Entry>; isPartial: boolean } {
  const known = new Set(leaves.flatMap(tagsOf));
  for (const tag of [...selection.only, ...selection.skip]) {
    if (known.has(tag) || BUILT_IN.includes(tag)) continue;
    throw sourceError(
      place,
      "tag_unknown",
      `No task has the tag ${JSON.stringify(tag)}: ${suggest(tag, known)}`,
    );
  }
  const deselected = new Set<Entry>();
  for (const entry of leaves) if (!isSelected(entry, selection, deselected)) deselected.add(entry);
  return {
    deselected,
    isPartial: deselected.values().some((entry) => !tagsOf(entry).includes("never")),
  };
}
