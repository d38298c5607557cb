// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Applies patches with Talos's own library and with ours: both give the same text, or both refuse.
 * Expressions are checked by both, too.
 */

import assert from "node:assert/strict";
import { applyPatches } from "../../talos/config/patch/patch.ts";
import { validateConfig } from "../../talos/config/validate/validate.ts";
import { askMachinery, buildMachinery } from "./machinery.ts";

const BASE = `version: v1alpha1
machine:
    type: controlplane
    token: a
    certSANs: []
    network: {}
cluster:
    controlPlane:
        endpoint: https://192.0.2.1:6443
    apiServer: {}
`;

const INTERFACES = "machine: {network: {interfaces: ";

const PATCHES: readonly string[] = [
  // Items without a value.
  "machine:\n  certSANs:\n    -\n    - a\n    - ~\n    - ''\n",
  "machine: {kubelet: {nodeIP: {validSubnets: [192.0.2.0/24, null]}, extraMounts: [~]}}",
  "machine: {network: {extraHostEntries: [{ip: 192.0.2.1, aliases: [a, ~]}]}, pods: [~]}",
  "machine: {kubelet: {extraArgs: {a: ~, b: [x, ~]}, extraConfig: {a: [~, 1], b: ~}}}",
  "cluster: {network: {podSubnets: [~, 10.0.0.0/8]}, inlineManifests: [~], extraManifests: [~]}",
  // Values in quotes, and words of YAML 1.1.
  ...['"true"', "yes", '"yes"', "1", "TRUE", "!!bool 'true'", "!!str true", "''", "~", "NO"].map(
    (value) => `machine: {install: {wipe: ${value}}}`,
  ),
  ...['"1500"', "1500.0", "1_500", "0x5dc", "1500.5", "true", "1e3"].map((value) =>
    `${INTERFACES}[{interface: eth0, mtu: ${value}}]}}`
  ),
  ...["30", "0", '"30"', "30s", "1.5h", '""', "1d", "5 m", "1.5", "-5s", "true"].map((value) =>
    `machine: {time: {bootTimeout: ${value}}}`
  ),
  // List items that are merged because they have the same key.
  `${INTERFACES}[{interface: eth0, dhcp: true}, {interface: eth1}, {interface: eth0, mtu: 9000}]}}`,
  `${INTERFACES}[{deviceSelector: {driver: a, busPath: b}}, {deviceSelector: {busPath: b, driver: a}, mtu: 1}]}}`,
  `${INTERFACES}[{interface: eth0, vlans: [{vlanId: 1, dhcp: true}, {vlanId: 1, mtu: 5}]}]}}`,
  "cluster: {apiServer: {admissionControl: [{name: a, configuration: {b: 1}}, {name: a, configuration: {c: 2}}]}}",
  // Multi-line strings, also at the end of the file.
  ...[
    "|\n        x",
    "|\n        x\n",
    "|+\n        x\n\n",
    "|-\n        x\n",
    ">\n        x\n        y",
  ]
    .map((text) => `cluster:\n  inlineManifests:\n    - name: a\n      contents: ${text}`),
  'machine:\n  env:\n    a: "b\n\n      c \\\n      d"\n',
  "machine:\r\n  type: worker\r\n",
  "\ufeffmachine: {type: worker}\n",
  '{"machine":{"type":"worker"}}',
  "machine: {env: &e {a: b}, sysctls: *e}\n",
  "machine:\n\ttype: worker\n",
  "machine: {env: {a: b, a: c}}\n",
];

const EXPRESSIONS: readonly string[] = [
  "disk.size > 5u * GiB && !system_disk",
  "disk.size > 5",
  "disk.sise > 5u",
  "disk.size",
  "disk.symlinks.exists(s, s == 'a')",
  "disk.symlinks.exists(s, s == 1)",
  "disk.symlinks.filter(s, s == 'a').size() > 0",
  "has(disk.model) && disk.model.matches('^a')",
  "disk.rotational == 'no'",
  "disk.size in [1u, 2]",
  "disk.size == 5u ? 1 : false",
  "{'a': true, 'b': 1}[disk.model]",
  "null == disk.model",
  "type(disk.size) == uint",
  "volume.name == 'a'",
];

const build = await buildMachinery();
const program = build.program;
const NOTE = program === undefined ? ` (skipped: ${build.reason})` : "";

function patchOrRefuse(patch: string): string | undefined {
  try {
    return applyPatches(BASE, [patch], { refusesUnknownFields: true });
  } catch {
    return undefined;
  }
}

Deno.test({
  name: `applyPatches() gives what Talos's library gives${NOTE}`,
  ignore: program === undefined,
  async fn() {
    if (program === undefined) return;
    const questions = PATCHES.map((patch) => ({ config: BASE, base: BASE, patches: [patch] }));
    for (const [i, answer] of (await askMachinery(program, questions)).entries()) {
      const patch = PATCHES[i] ?? "";
      const expected = answer.generateError === undefined ? answer.generated : undefined;
      assert.equal(patchOrRefuse(patch), expected, patch);
    }
  },
});

Deno.test({
  name: `validateConfig() accepts the same expressions as Talos's library${NOTE}`,
  ignore: program === undefined,
  async fn() {
    if (program === undefined) return;
    const configs = EXPRESSIONS.map((match) =>
      "apiVersion: v1alpha1\nkind: RawVolumeConfig\nname: a\nprovisioning:\n  minSize: 1GB\n" +
      `  diskSelector:\n    match: ${JSON.stringify(match)}\n`
    );
    const answers = await askMachinery(program, configs.map((config) => ({ config })));
    for (const [i, { validationError }] of answers.entries()) {
      const findings = validateConfig(configs[i] ?? "", { mode: "metal", talosVersion: "v1.13" });
      assert.equal(findings.length === 0, validationError === undefined, EXPRESSIONS[i] ?? "");
    }
  },
});

Deno.test({
  name: `applyPatches() keeps an empty item as Talos 1.13 does, which 1.14.1 refuses${NOTE}`,
  ignore: program === undefined,
  async fn() {
    if (program === undefined) return;
    const config = applyPatches(BASE, ["machine: {network: {extraHostEntries: [~]}}"]);
    assert.match(config, /extraHostEntries:\n +- null\n/);
    const [answer] = await askMachinery(program, [{ config }]);
    assert.match(answer?.loadError ?? "", /null value is not allowed/);
  },
});

Deno.test("applyPatches() resolves a merge key as Talos 1.13 does, so 1.14.1 never sees one", () => {
  assert.equal(
    applyPatches(BASE, ["machine: {env: &e {a: b}, sysctls: {<<: *e, c: d}}"]),
    applyPatches(BASE, ["machine: {env: {a: b}, sysctls: {a: b, c: d}}"]),
  );
});
