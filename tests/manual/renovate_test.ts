// SPDX-License-Identifier: AGPL-3.0-or-later

/** The manual's Renovate rule finds the versions of a template, and nothing else. @module */

import assert from "node:assert/strict";

interface Manager {
  readonly matchStrings: readonly string[];
  readonly depNameTemplate: string;
}

function blockOf(page: string, language: string): string {
  const text = Deno.readTextFileSync(new URL(`../../docs/clusters/${page}`, import.meta.url));
  return text.split(`\`\`\`${language}\n`)[1]?.split("```")[0] ?? "";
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
  const managers: Manager[] = JSON.parse(blockOf("git.md", "json")).customManagers;
  for (
    const template of [
      blockOf("templates.md", "yaml"),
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
