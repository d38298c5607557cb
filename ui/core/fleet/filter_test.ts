// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { createSelector, parseFilter } from "./filter.ts";
import { literal, termsOf } from "./filter_terms.ts";
import { awkwardText, forSeeds, rowOf } from "./testing.ts";

const ROWS = [
  rowOf("alpha", {
    role: "control plane",
    addresses: "10.0.0.7 fdae:41e4::7",
    labels: {
      site: "north",
      room: "hall 2",
      "omni.sidero.dev/cores": "16",
      "omni.sidero.dev/mem": "8GiB",
    },
  }),
  rowOf("beta", {
    cluster: "prod-2",
    state: "attention",
    reason: "disk too small",
    talos: "1.9.5",
    isLocked: true,
    labels: { site: "south", gpu: "", "omni.sidero.dev/cores": "4" },
  }),
  rowOf("gamma", {
    cluster: "",
    role: "",
    state: "offline",
    isConnected: false,
    talos: "",
    serial: "SN-77",
  }),
];

const CASES: Readonly<Record<string, readonly string[]>> = {
  "alpha beta gamma": ["", " \t", "!", ",", "*"],
  "alpha": [
    "ALP",
    "a*ha",
    "cluster:prod",
    "Cluster: PROD",
    "site=north",
    "site == north",
    "north",
    "role:control-plane",
    '"control plane"',
    "10.0.0.7",
    "fdae:41e4::7",
    "talos:1.13",
    "talos>=v1.10",
    "talos=1.13.x",
    "cores>8",
    "mem>=8GiB",
    "omni.sidero.dev/mem < 32GiB",
    "site in (north)",
    "site in (north, west) connected",
    "ready room=hall 2",
    "connected,!locked",
    "\ufeffalpha\r\n",
  ],
  "beta": [
    "action-required",
    "needs-you",
    'state:"needs you"',
    "locked",
    "talos<1.13",
    "talos!=1.13 connected",
    "reason:small",
    'reason:"disk too small"',
    '"too sm',
    "label:gpu",
    "gpu",
    "site=south,cores<=4",
    "site=south, gpu",
  ],
  "gamma": [
    "!connected",
    "offline",
    "disconnected",
    'cluster:""',
    "sn-77",
    "id-gamma",
    "!label:site",
    'talos:""',
  ],
  "alpha beta": [
    "cluster:prod*",
    "cluster:prod,prod-2",
    "site=north,south",
    "talos<=1.13",
    "alpha,beta",
  ],
  "beta gamma": ["site!=north", "site notin (north)", "!site=north", "needs-you,offline"],
  "": [
    "alpha beta",
    "talos>1.13",
    'reason:"small"',
    "label:constructor",
    "site=North",
    "sidero",
    'cluster:"prod*"',
    `${"*a".repeat(500)}*z`,
  ],
};

Deno.test("parseFilter() finds machines by words, fields, labels and versions", () => {
  for (const [names, filters] of Object.entries(CASES)) {
    for (const text of filters) {
      const { matches, problem } = parseFilter(text, ROWS);
      deepStrictEqual([text, ROWS.filter(matches).map(({ name }) => name).join(" "), problem], [
        text,
        names,
        undefined,
      ]);
    }
  }
});

Deno.test("parseFilter() reports an invalid term, and then matches nothing", () => {
  const cases = [
    ["!clutser:prod", /"clutser:" is unknown/],
    ["talos<new", /needs a version/],
    [
      "cores>many",
      /needs a number/,
    ],
    ["a".repeat(4001), /at most 4000/],
    ["mem>=32", /write 32GiB/],
    ["cores=4", /write omni.sidero.dev\/cores/],
    ["site=north,suoth", /write site in \(north, suoth\)/],
    ["site in (north", /not a valid term/],
  ] as const;
  for (const [text, words] of cases) {
    const { matches, problem = "" } = parseFilter(text, ROWS);
    match(problem, words);
    deepStrictEqual(ROWS.filter(matches), []);
  }
});

Deno.test("createSelector() follows rows that change, move and disappear", () =>
  forSeeds(20, (roll) => {
    const { matches } = parseFilter("locked", ROWS);
    const select = createSelector(matches);
    let rows = ROWS;
    for (let turn = 0; turn < 30; turn++) {
      const added = Array.from({ length: roll(3) }, () => rowOf("m", { isLocked: roll(2) === 0 }));
      rows = rows.toSpliced(roll(rows.length + 1), roll(3), ...added);
      deepStrictEqual(select(rows), rows.filter(matches));
    }
  }));

Deno.test("literal() makes one term of any text, which finds exactly that text", () =>
  forSeeds(300, (roll) => {
    const [key, value] = [awkwardText(roll), awkwardText(roll)];
    const rows = [value, `${value}a`].map((cluster) =>
      rowOf("m", { cluster, labels: { [key]: cluster } })
    );
    for (const term of [`cluster:${literal(value)}`, `${literal(key)}=${literal(value)}`]) {
      deepStrictEqual(termsOf(`${term} connected`), [term, "connected"]);
      deepStrictEqual(rows.map(parseFilter(term, rows).matches), [true, false]);
      deepStrictEqual(rows.map(parseFilter(`!${term}`, rows).matches), [false, true]);
    }
    strictEqual(typeof parseFilter(key + value, rows).matches(rowOf("m")), "boolean");
  }));
