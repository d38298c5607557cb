// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats the contents of a resource in the change history. @module */

import { visible } from "../../lib/base/control_characters.ts";
import type { PastChange } from "../../proto/gen/batuta/history_pb.ts";

/** The labels, annotations and spec as YAML, for a diff. Empty if the resource did not exist. */
export function pastContentText(content: PastChange["before"]): string {
  if (content === undefined) return "";
  const pairs = (["labels", "annotations"] as const).flatMap((name) => {
    const lines = Object.entries(content[name]).sort().map(([key, value]) =>
      `    ${visible(key)}: ${JSON.stringify(value)}\n`
    );
    return lines.length === 0 ? [] : [`${name}:\n`, ...lines];
  });
  return pairs.join("") +
    (content.yamlSpec.trim() === "{}"
      ? "spec: {}\n"
      : `spec:\n${content.yamlSpec.replace(/^(?=.)/gm, "    ")}`);
}
