// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, throws } from "node:assert/strict";
import { formatObjectName, parseManifests } from "./manifests.ts";

const MAP = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n";

Deno.test("parseManifests() takes what kubectl takes", () => {
  const list = {
    kind: "List",
    items: [{ apiVersion: "v1", kind: "ConfigMap", metadata: { name: "a" } }],
  };
  for (
    const text of [
      `\ufeff${MAP.replaceAll("\n", "\r\n")}`,
      `---\n# empty\n---\n${MAP}---\n`,
      JSON.stringify(list, null, "\t"),
    ]
  ) {
    deepStrictEqual(parseManifests(text).map(formatObjectName), ["ConfigMap/a"]);
  }
});

Deno.test("parseManifests() names every bad document by its line", () => {
  throws(
    () => parseManifests([MAP, MAP, MAP.replace("name: a", "name: ../b"), "text"].join("---\n")),
    /line 5 repeats ConfigMap\/a; .*line 9 needs a metadata.name.*line 13 is no mapping/,
  );
});
