// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { CodedError, formatError } from "../../../lib/base/errors.ts";
import { encodeConfig, loadConfig } from "../config_load.ts";
import { applyPatches } from "./patch.ts";
import { goldenFolders, goldenTest, readGolden } from "../testing.ts";

const BASE = `version: v1alpha1
machine:
    type: worker
    token: abc
    certSANs:
        - a
    network:
        interfaces:
            - interface: eth0
              addresses:
                - 10.0.0.2/24
    nodeLabels:
        x: "1"
cluster:
    controlPlane:
        endpoint: https://a.example.org:6443/
    network:
        dnsDomain: cluster.local
        podSubnets:
            - 10.244.0.0/16
        serviceSubnets: []
`;

interface PatchCase {
  readonly name: string;
  readonly patch: string;
  /** Lines that the patch adds to the base, and lines that it removes. */
  readonly added?: readonly string[];
  readonly removed?: readonly string[];
}

const CASES: readonly PatchCase[] = [
  {
    name: "replaces a scalar",
    patch: "machine: {type: controlplane}",
    added: ["    type: controlplane"],
    removed: ["    type: worker"],
  },
  { name: "keeps the left side for null", patch: "machine: {certSANs: null}" },
  { name: "ignores a zero value", patch: 'machine: {token: ""}' },
  { name: "appends to a list", patch: "machine: {certSANs: [b]}", added: ["        - b"] },
  {
    name: "replaces the pod networks",
    patch: "cluster: {network: {podSubnets: [10.1.0.0/16]}}",
    added: ["            - 10.1.0.0/16"],
    removed: ["            - 10.244.0.0/16"],
  },
  {
    name: "merges interfaces by name",
    patch: "machine: {network: {interfaces: [{interface: eth0, mtu: 9000}]}}",
    added: ["              mtu: 9000"],
  },
  {
    name: "merges two items of one interface",
    patch:
      "machine: {network: {interfaces: [{interface: eth1, mtu: 1}, {mtu: 2, interface: eth1}]}}",
    added: ["            - interface: eth1", "              mtu: 2"],
  },
  {
    name: "merges two items with an equal selector",
    patch: "machine: {network: {interfaces: [{deviceSelector: {driver: a, busPath: b}, mtu: 1}, " +
      "{deviceSelector: {busPath: b, driver: a}, dhcp: true}]}}",
    added: [
      "            - deviceSelector:",
      "                busPath: b",
      "                driver: a",
      "              mtu: 1",
      "              dhcp: true",
    ],
  },
  {
    name: "drops null items from a list of strings",
    patch: "machine:\n  certSANs:\n    - b\n    -\n    - ~\n  network: {nameservers: [~]}\n",
    added: ["        - b"],
  },
  {
    name: "keeps the end of a block scalar at the end of a file",
    patch: "cluster:\n  inlineManifests:\n    - name: a\n      contents: |\n        x\n        y",
    added: [
      "    inlineManifests:",
      "        - name: a",
      "          contents: |-",
      "            x",
      "            y",
    ],
  },
  {
    name: "merges maps by key",
    patch: 'machine: {nodeLabels: {y: "2"}}',
    added: ['        "y": "2"'],
  },
  {
    name: "keeps the path of a URL",
    patch: "cluster: {controlPlane: {endpoint: https://b.example.org}}",
    added: ["        endpoint: https://b.example.org/"],
    removed: ["        endpoint: https://a.example.org:6443/"],
  },
  {
    name: "deletes a field",
    patch: "machine: {nodeLabels: {$patch: delete}}",
    removed: ["    nodeLabels:", '        x: "1"'],
  },
  {
    name: "deletes an item of a list",
    patch: "machine: {network: {interfaces: [{interface: eth0, $patch: delete}]}}",
    removed: [
      "        interfaces:",
      "            - interface: eth0",
      "              addresses:",
      "                - 10.0.0.2/24",
    ],
    added: ["    network: {}"],
  },
  {
    name: "appends a document",
    patch: "apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: a",
    added: ["---", "apiVersion: v1alpha1", "kind: HostnameConfig", "hostname: a"],
  },
];

for (const { name, patch, added = [], removed = [] } of CASES) {
  Deno.test(`applyPatches() ${name}`, () => {
    const lines = (text: string) => new Set(text.split("\n"));
    const [before, after] = [lines(BASE), lines(applyPatches(BASE, [patch]))];
    const fresh = [...after].filter((line) => !before.has(line));
    const gone = [...before].filter((line) => !after.has(line));
    assert.deepEqual(fresh.sort(), [...added].map(unquoteY).sort());
    assert.deepEqual(gone.sort(), [...removed].sort());
  });
}

/** `y` is a boolean of YAML 1.1, so the writer quotes it with single quotes. */
function unquoteY(line: string): string {
  return line.replace('"y"', "'y'");
}

const REFUSED: readonly (readonly [name: string, patch: string, message: RegExp])[] = [
  [
    "an unknown key",
    "machine: {hostname: x}",
    /unknown keys found during decoding:\nmachine:\n {4}hostname: x\n/,
  ],
  ["an unknown document", "apiVersion: v1alpha1\nkind: Nope", /"Nope" "v1alpha1": not registered/],
  [
    "a wrong type",
    "cluster: {controlPlane: {localAPIServerPort: high}}",
    /line 1, column 4\d: .*want an integer: got "high"/,
  ],
  [
    "a deletion of a missing key",
    "machine: {sysctls: {a: {$patch: delete}}}",
    /path 'machine.sysctls.a': lookup failed/,
  ],
  [
    "a deletion below an item",
    "machine: {network: {interfaces: [{interface: eth0, dhcp: {$patch: delete}}]}}",
    /cannot delete an inner key/,
  ],
  [
    "a boolean in quotes",
    'machine: {install: {wipe: "true"}}',
    /line 1, column 27: machine.install.wipe: want true or false without quotes/,
  ],
  [
    "a duration without a unit",
    "machine: {time: {bootTimeout: 30}}",
    /line 1, column 31: machine.time.bootTimeout: want a duration with its unit/,
  ],
  ["a scalar", "hello", /expected a YAML document at line 1/],
  ["bad YAML", "machine: [", /L1.C\d+/],
  [
    "a wrong secret without showing it",
    "machine: {token: {a: hush}}",
    /want a single value: got a mapping/,
  ],
];

for (const [name, patch, message] of REFUSED) {
  Deno.test(`applyPatches() refuses ${name}`, () => {
    assert.throws(() => applyPatches(BASE, [patch], { refusesUnknownFields: true }), {
      code: "invalidArgument",
      message,
    });
  });
}

Deno.test("applyPatches() quotes no text of a patch that may be a secret", () => {
  const secret = "not-for-the-log";
  for (
    const patch of [
      `machine: {tokn: ${secret}}`,
      `machine: ${secret}`,
      `machine: {install: {wipe: ${secret}}}`,
      `machine: {registries: {config: {a: {auth: ${secret}}}}}`,
      `machine: {ca: {key: ${secret}}}`,
      `cluster: {controlPlane: {endpoint: "https://a:${secret}@a:b:c"}}`,
      `[{"op": "add", "path": "/machine/token", "value": "${secret}"`,
      `apiVersion: v1alpha1\nkind: HCloudVIPConfig\ntoken: ${secret}`,
    ]
  ) {
    assert.throws(() => applyPatches(BASE, [patch], { refusesUnknownFields: true }), (error) => {
      assert.ok(error instanceof CodedError, patch);
      assert.ok(!formatError(error).includes(secret), formatError(error));
      assert.ok(!JSON.stringify(error.details).includes(secret), patch);
      return true;
    });
  }
});

Deno.test("applyPatches() accepts a patch of several MiB", () => {
  const contents = `        k: "${"v".repeat(80)}"\n`.repeat(50_000);
  const patch = `cluster:\n  inlineManifests:\n    - name: a\n      contents: |\n${contents}`;
  assert.ok(applyPatches(BASE, [patch]).length > 4 << 20);
});

Deno.test("applyPatches() changes nothing with an empty patch", () => {
  assert.equal(applyPatches(BASE, ["machine: {}\n"]), BASE);
});

const FOLDERS:
  readonly (readonly [folder: string, base: string, patches: string, result: string])[] = [
    ["apply", "config", "strategic1 jsonpatch1 jsonpatch2 strategic2 strategic3", "expected"],
    ["apply", "config", "strategic4", "expected_manifests"],
    ["multidoc", "config", "strategic1 strategic2 strategic3", "expected"],
    ["auditpolicy", "config", "patch1", "expected"],
    ["patchdelete", "config", "strategic1", "expected"],
    [
      "patchdelete",
      "controlplane_orig",
      "strategic2 strategic3 strategic4",
      "controlplane_expected",
    ],
    ["patchlink", "base", "patch", "expected"],
    ["patchmixed", "base", "patch", "expected"],
  ];

for (const [folder, base, patches, result] of FOLDERS) {
  goldenTest(`applyPatches() gives the golden ${folder}/${result}`, () => {
    const read = (name: string) => readGolden(`talos/configpatcher/${folder}/${name}.yaml`);
    assert.equal(applyPatches(read(base), patches.split(" ").map(read)), read(result));
  });
}

goldenTest("applyPatches() rejects the invalid golden patches", () => {
  const read = (name: string) => readGolden(`talos/configpatcher/${name}.yaml`);
  assert.throws(
    () =>
      applyPatches(read("multidoc/config"), [
        read("multidoc/jsonpatch"),
        read("multidoc/strategic1"),
      ]),
    { message: "JSON6902 patches are not supported for multi-document machine configuration" },
  );
  assert.throws(
    () => applyPatches(read("patchdeletemissing/config"), [read("patchdeletemissing/strategic1")]),
    {
      message: "patch delete: path 'machine.network.hostname' in document '/v1alpha1': " +
        "failed to delete path 'machine.network.hostname': lookup failed",
    },
  );
});

goldenTest("applyPatches() merges the golden strategic cases", () => {
  for (const folder of goldenFolders("talos/strategic")) {
    const read = (name: string) => readGolden(`talos/strategic/${folder}/${name}.yaml`);
    const expected = encodeConfig(loadConfig(read("expected")));
    assert.equal(applyPatches(read("left"), [read("right")]), expected, folder);
  }
});

Deno.test("applyPatches() limits the size that the copy operations of a JSON patch add", () => {
  const copies = Array.from(
    { length: 14 },
    (_, index) => ({ op: "copy", from: "/a", path: `/a/${index}` }),
  );
  const patch = JSON.stringify(copies);
  assert.throws(() => applyPatches(`a: {b: ${"x".repeat(1000)}}`, [patch]), /more than 4 MiB/);
});

Deno.test("applyPatches() keeps the selector and the sizes that a later patch leaves out", () => {
  const volume = (fields: string): string =>
    `{apiVersion: v1alpha1, kind: UserVolumeConfig, name: a, provisioning: {${fields}}}`;
  const first = "diskSelector: {match: disk.transport == 'nvme'}, minSize: 1GiB";
  assert.equal(
    applyPatches(BASE, [volume(`${first}, maxSize: 9GiB`), volume("grow: true, maxSize: 50%")]),
    applyPatches(BASE, [volume(`${first}, grow: true, maxSize: 50%`)]),
  );
});
