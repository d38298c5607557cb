// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, throws } from "node:assert/strict";
import { CodedError, detailOf, formatError } from "../../lib/base/errors.ts";
import { findReadOnlyChanges, readDocuments } from "./document.ts";

const PATCH = "metadata: {type: ConfigPatches.omni.sidero.dev, id: a}\nspec:\n  data: ";

const REFUSED: readonly (readonly [name: string, text: string, message: RegExp])[] = [
  [
    "an unknown alias",
    "a: *nowhere",
    /^Cannot read f.yaml: line 1, column 4: an alias without an anchor/,
  ],
  ["deep nesting", `a: ${"[".repeat(20_000)}`, /nested too deeply/],
  [
    "a cluster template",
    "kind: Cluster\nname: a\nkubernetes: {version: v1.34.1}\n---\nkind: Workers\n",
    /document 1: it is a cluster template; load it with "omnictl cluster template sync/,
  ],
  [
    "a Kubernetes manifest",
    "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n",
    /it looks like a Kubernetes manifest; .* metadata.type and metadata.id/,
  ],
  ["a machine configuration", "machine: {type: worker}\n", /into spec.data of a ConfigPatches/],
  ["a JSON 6902 patch", "- {op: remove, path: /machine/env}\n", /it is a JSON 6902 patch/],
  ["a no-break space", "metadata:\n\u00a0 type: a\n", /line 2, column 1: a no-break space/],
  [
    "a list as an ID",
    "metadata: {type: a, id: [b]}\n",
    /line 1: metadata.id must be a non-empty string/,
  ],
  [
    "a secret in a value of the wrong type",
    `${PATCH}{a: hush}\n`,
    /line 3: data must be a single value/,
  ],
  ["a secret after a block scalar", `${PATCH}|\n    token: hush\n   x: hush\n`, /line 5, column 4/],
  ["a secret in a key", "{token:hush}", /"token:…" is neither/],
  ["a secret in a key of the metadata", "metadata: {token=hush}", /token=… is not a known/],
  [
    "a secret in a key of the spec",
    "metadata: {type: ConfigPatches.omni.sidero.dev, id: a}\nspec: {data:hush}",
    /data:… is not a field/,
  ],
  ["a short type", "metadata: {type: cluster, id: a}", /did you mean "Clusters.omni.sidero.dev"/],
  ["a secret under an unknown key", `${PATCH}a\n  dta: hush\n`, /line 4: dta is not a field/],
];

for (const [name, text, message] of REFUSED) {
  Deno.test(`readDocuments() rejects ${name}, with its position and the reason`, () => {
    throws(() => readDocuments(text, "f.yaml"), (error) => {
      ok(error instanceof CodedError && error.code === "invalidArgument", String(error));
      ok(message.test(formatError(error)), formatError(error));
      ok(!formatError(error).includes("hush"), formatError(error));
      return true;
    });
  });
}

Deno.test("readDocuments() keeps the literal text of metadata values", () => {
  const [draft] = readDocuments(
    "metadata:\r\n  type: ConfigPatches.omni.sidero.dev\r\n  id: 0010\r\n" +
      "  labels: {a: 1.10, b: yes, c: , d: true}\r\n",
    "f.yaml",
  );
  deepStrictEqual([draft?.metadata.id, draft?.metadata.labels], [
    "0010",
    { a: "1.10", b: "yes", c: "", d: "true" },
  ]);
});

Deno.test("findReadOnlyChanges() lists the changed read-only metadata keys", () => {
  const text = "metadata:\n  id: a\n  version: 2\n  finalizers:\n    - b\nspec: {}\n";
  deepStrictEqual(findReadOnlyChanges(text, text.replace("id: a", "labels: {c: d}\n  id: a")), []);
  deepStrictEqual(findReadOnlyChanges(text, text.replace("  finalizers:\n    - b\n", "")), [
    "finalizers",
  ]);
});

Deno.test("readDocuments() reads a list of resources in JSON", () => {
  const list = ["a", "b"].map((id) => ({ metadata: { type: "Clusters.omni.sidero.dev", id } }));
  const drafts = readDocuments(JSON.stringify(list), "f.json");
  deepStrictEqual(drafts.map(({ metadata }) => metadata.id), ["a", "b"]);
});

Deno.test("readDocuments() ignores an empty field that newer Omni releases retired", () => {
  const read = (field: string) =>
    readDocuments(
      `metadata: {type: Clusters.omni.sidero.dev, id: a}\nspec:\n  talosversion: 1.9.0\n  ${field}`,
      "file",
    );
  for (const empty of ['""', "null", "0", "false", "[]", "{}"]) {
    deepStrictEqual(read(`installimage: ${empty}`), read(""));
  }
  for (const field of ["installimage: registry.test/installer", 'kubernetesverson: ""']) {
    throws(() => read(field), (error) => / is not a field/.test(formatError(error)));
  }
});

Deno.test("readDocuments() includes the line number in the error details", () => {
  const head = "metadata:\n  type: Clusters.omni.sidero.dev\n  id: line 9\n";
  for (const last of ["  a: b: c", "  labels: 7", "spec: {talosversion: []}"]) {
    throws(() => readDocuments(head + last, "f.yaml"), (error) => detailOf(error, "line") === 4);
  }
});
