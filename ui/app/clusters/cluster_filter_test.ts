// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import { userLabelsOf } from "../../core/fleet/filter.ts";
import { parseClusterFilter } from "./cluster_filter.ts";

const ROWS = [
  { words: "shop running talos:1.12.11", labels: userLabelsOf({ env: "prod", room: "hall 2" }) },
  { words: "blog paused talos:1.13.9", labels: userLabelsOf({ env: "prod-test", gpu: "" }) },
];

Deno.test("the cluster filter matches parts of words, and whole values of labels", () => {
  const cases = {
    "": ["shop", "blog"],
    "env=prod": ["shop"],
    "env = prod": ["shop"],
    "env=Prod": [],
    "env notin (prod)": ["blog"],
    "room=hall 2": ["shop"],
    "env=prod*": ["shop", "blog"],
    "env=prod,prod-test": ["shop", "blog"],
    "env!=prod": ["blog"],
    "!env=prod": ["blog"],
    'room="hall 2"': ["shop"],
    "label:gpu": ["blog"],
    "constructor=x": [],
    "talos:1.13": ["blog"],
    "!paused sho": ["shop"],
  };
  for (const [text, names] of Object.entries(cases)) {
    const found = ROWS.filter(parseClusterFilter(text, ROWS).matches);
    deepStrictEqual(found.map(({ words }) => words.slice(0, 4)), names, text);
  }
  match(parseClusterFilter("size>big", ROWS).problem ?? "", /needs a number/);
});
