// SPDX-License-Identifier: AGPL-3.0-or-later

/** Renders the reference of labels and annotations from the comments of their constants. @module */

import type { Setting } from "../../resources/cluster/setting_declaration.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { isTest, listFiles, readFiles } from "../tree.ts";
import { code, commentText, page, prose, table } from "./markdown.ts";

/** A documented label or annotation. */
export interface MetadataKey {
  readonly key: string;
  readonly kind: "label" | "annotation";
  readonly audience: "setting" | "status" | "internal";
  readonly description: string;
}

const DECLARATION =
  /(\/\*\*(?:(?!\*\/)[\s\S])*\*\/\s*)?export const (LABEL|ANNOTATION)_\w+ =\s*"([^"]+)"/g;

/**
 * Finds the `LABEL_*` and `ANNOTATION_*` constants of a source file.
 *
 * @throws Error when a constant has no comment.
 */
export function findKeys(source: string): MetadataKey[] {
  return Array.from(source.matchAll(DECLARATION), ([, comment, prefix, key = ""]) => {
    if (comment === undefined) throw new Error(`Add a comment to the constant of "${key}"`);
    const text = commentText(comment);
    const tag = /@(setting|status)\b/.exec(text)?.[1];
    return {
      key,
      kind: prefix === "LABEL" ? "label" : "annotation",
      audience: tag === "setting" || tag === "status" ? tag : "internal",
      description: text.replace(/\s*@(?:setting|status)\b/, ""),
    };
  });
}

/** All labels, annotations and settings that `resources/` declares, sorted. */
export function declaredKeys(): MetadataKey[] {
  const files = listFiles().filter((file) => /^resources\/.*\.ts$/.test(file) && !isTest(file));
  const settings = Object.values<Setting>(SETTINGS).map((
    { key, description, isPerMachine, flag },
  ): MetadataKey => ({
    key,
    kind: "annotation",
    audience: "setting",
    description: `On a Cluster${
      isPerMachine ? ", MachineSet or MachineSetNode" : ""
    }: ${description}${flag ? ` Option: \`cluster set ${flag.replace(/ .*/, "")}\`.` : ""}`,
  }));
  // A setting that other resources have too is described where its key is declared.
  const declared = [...readFiles(files).values()].flatMap(findKeys);
  return declared.concat(settings.filter(({ key }) => !declared.some((each) => each.key === key)))
    .toSorted((a, b) => a.key < b.key ? -1 : 1);
}

/** Renders `docs/reference/annotations.md`. */
export function renderAnnotations(): string {
  const keys = declaredKeys();
  const section = (audience: MetadataKey["audience"]): string =>
    table(
      ["Key", "Kind", "Description"],
      keys.filter((each) => each.audience === audience)
        .map(({ key, kind, description }) => [code(key), kind, prose(description)]),
    );
  return page("Labels and annotations", "resources/labels.ts", [
    "## User settings",
    "You set these keys in the `metadata` of a resource. A key that only marks a resource has an\n" +
    'empty value (`""`). [Autoscaling](../machines/providers.md#autoscaling) and\n' +
    "[exposed services](../clusters/networking.md#exposed-services) have further annotations of their own.",
    section("setting"),
    "## Status",
    "The server sets these keys. You can read them, and use the labels in selectors and\n" +
    "[machine classes](../clusters/scale.md#machine-classes).",
    section("status"),
    "## Internal state",
    "Controllers record their progress in these keys. Do not edit them, and do not depend on the\n" +
    "format of their values.",
    section("internal"),
  ]);
}
