// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { readNode, type Tree } from "../../adapters/kubernetes/objects.ts";
import { findPinnedVolumes } from "./pinned_volumes.ts";

const NODES = ["a", "b"].map((name) =>
  readNode({ metadata: { name, labels: { host: name, zone: "z" } } })
);

function term(key: string, values: string[], operator = "In"): Tree {
  return { matchExpressions: [{ key, operator, values }] };
}

Deno.test("findPinnedVolumes() finds the volumes that exactly one node can use", () => {
  const cases: [Tree[], string[]][] = [
    [[], []],
    [[term("host", ["a"])], ["a"]],
    [[term("host", ["gone", "b"])], ["b"]],
    [[term("host", ["a"], "NotIn")], ["b"]],
    [[{ matchFields: term("metadata.name", ["b"]).matchExpressions }], ["b"]],
    [[term("host", ["a"]), term("host", ["b"])], []],
    [[term("zone", ["z"])], []],
    [[term("zone", ["a"])], []],
  ];
  for (const [nodeSelectorTerms, nodes] of cases) {
    const volume = { spec: { nodeAffinity: { required: { nodeSelectorTerms } } } };
    deepStrictEqual(findPinnedVolumes([volume], NODES).map(({ node }) => node), nodes);
  }
});
