// SPDX-License-Identifier: AGPL-3.0-or-later

/** The manual's Renovate rule finds the versions of a template, and nothing else. @module */

import assert from "node:assert/strict";
import { readExample, readExampleFile } from "../support/manual_pages.ts";

interface Manager {
  readonly matchStrings: readonly string[];
  readonly depNameTemplate: string;
}

const BLOCK_STYLE = `kind: Cluster
talos:
  # version: v1.0.0
  version: "v1.14.0" # pinned
kubernetes:
  version: 1.34.1
  manifests:
    - inline:
        talos:
          version: v9.9.9
`;

Deno.test("the Renovate rule finds both versions in each style of a template", () => {
  const managers: Manager[] = JSON.parse(readExampleFile("renovate.json")).customManagers;
  for (
    const template of [
      readExample("docs/clusters/templates.md", "# template.yaml"),
      BLOCK_STYLE,
      BLOCK_STYLE.replaceAll("\n", "\r\n"),
    ]
  ) {
    const found = managers.flatMap(({ matchStrings, depNameTemplate }) =>
      matchStrings.flatMap((pattern) => [...template.matchAll(new RegExp(pattern, "g"))])
        .map(({ groups }) => `${depNameTemplate} ${groups?.currentValue}`)
    );
    assert.deepEqual(found, ["siderolabs/talos 1.14.0", "kubernetes/kubernetes 1.34.1"]);
  }
});
