// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { encodeConfig, loadConfig } from "./config_load.ts";
import { goldenFiles, goldenFolders, goldenTest, readGolden, withSingleQuotes } from "./testing.ts";

/** Examples that leave out a field which is always printed. */
const INCOMPLETE = /^volumeconfig_tpm_encryption_(?:no_options|with_pcr)/;

goldenTest("encodeConfig() reproduces the golden examples of all documents", () => {
  for (const folder of goldenFolders("talos/types")) {
    for (const file of goldenFiles(`talos/types/${folder}/`)) {
      if (file.startsWith("args_") || file.includes("_redacted")) continue;
      const text = readGolden(`talos/types/${folder}/${file}`);
      const printed = encodeConfig(loadConfig(text));
      if (!INCOMPLETE.test(file)) assert.equal(printed, withSingleQuotes(text), file);
      assert.equal(encodeConfig(loadConfig(printed)), printed, file);
    }
  }
});

goldenTest("loadConfig() loads the golden complete files", () => {
  for (const file of goldenFiles("talos/loader/")) {
    assert.doesNotThrow(() => loadConfig(readGolden(`talos/loader/${file}`)), file);
  }
});

Deno.test("encodeConfig() keeps an empty list of search domains, which clears those of DHCP", () => {
  const text = `apiVersion: v1alpha1
kind: ResolverConfig
searchDomains:
    domains: []
`;
  assert.equal(encodeConfig(loadConfig(text)), text);
  assert.equal(
    encodeConfig(loadConfig(text.replace("    domains: []\n", ""))).includes("search"),
    false,
  );
});

Deno.test("loadConfig() puts the main document first", () => {
  const model = loadConfig("apiVersion: v1alpha1\nkind: HostnameConfig\n---\nmachine: {}\n");
  assert.deepEqual(model.map(({ kind }) => kind), ["v1alpha1", "HostnameConfig"]);
});

const REFUSED: readonly (readonly [name: string, text: string, message: RegExp])[] = [
  ["a text without documents", "# a comment\n", /^config not found$/],
  ["a document without a kind", "apiVersion: v1\n", /missing kind/],
  ["a document without a version", "kind: HostnameConfig\n", /missing apiVersion/],
  [
    "one document twice",
    "machine: {}\n---\nmachine: {}\n",
    /duplicate document \/v1alpha1\/ is not allowed \(line 3\)/,
  ],
  [
    "two documents for one link",
    "apiVersion: v1alpha1\nkind: LinkConfig\nname: a\n---\napiVersion: v1alpha1\nkind: DummyLinkConfig\nname: a\n",
    /^conflicting documents: LinkConfig\/a and DummyLinkConfig\/a$/,
  ],
  ["an anchor that contains itself", "machine: &a {network: *a}\n", /contains itself/],
  ["a key twice", "machine: {type: a, type: b}\n", /L1.C20: mapping key "type" already defined/],
  ["a control character", "machine: \0\n", /L1.C10: control characters are not allowed/],
];

for (const [name, text, message] of REFUSED) {
  Deno.test(`loadConfig() refuses ${name}`, () => {
    assert.throws(() => loadConfig(text), { code: "invalidArgument", message });
  });
}

Deno.test("encodeConfig() keeps an empty list of destinations, which closes a link", () => {
  const text = "apiVersion: v1alpha1\nkind: NetworkLinkIngressConfig\nname: a\n" +
    "destinationAddresses: []\n";
  assert.equal(encodeConfig(loadConfig(text)), text);
});
