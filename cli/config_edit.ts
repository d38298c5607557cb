// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sets keys in a YAML configuration file's text, and keeps its comments. @module */

import { isMap, isScalar, parseDocument } from "yaml";
import { usageError } from "./usage.ts";

/** Sets the values by their dotted paths, such as `vault.addr`. `undefined` values are skipped. */
export function setConfigKeys(
  text: string,
  values: Readonly<Record<string, unknown>>,
): string {
  const entries = Object.entries(values).filter(([, value]) => value !== undefined);
  if (entries.length === 0) return text;
  const document = parseDocument(text);
  document.contents ??= document.createNode({}) as never;
  const line = document.errors[0]?.linePos?.[0].line;
  if (line !== undefined) {
    throw usageError(`The configuration file is not valid YAML: line ${line}`);
  }
  for (const [path, value] of entries) {
    const keys = path.split(".");
    let section = document.contents as unknown;
    for (const [at, name] of keys.entries()) {
      if (!isMap(section)) throw usageError(`Cannot set ${path}: it is not inside a mapping`);
      const isLast = at === keys.length - 1;
      const key = document.createNode(name);
      key.spaceBefore = at === 0 && !isLast;
      const present = section.get(name, true) as unknown;
      const isEmpty = present === undefined || isScalar(present) && present.value === null;
      if (isLast || isEmpty) {
        section.set(section.has(name) ? name : key, isLast ? value : document.createNode({}));
      }
      section = section.get(name, true);
    }
  }
  return document.toString({ lineWidth: 0, flowCollectionPadding: false });
}
