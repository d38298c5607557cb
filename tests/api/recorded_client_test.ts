// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

/** Checks compatibility with a newer public client than the one that `tests/support/go/` builds. */

import { fromBinary } from "@bufbuild/protobuf";
import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { zstdDecompressSync } from "node:zlib";
import { NodeText, SPEC_LAYOUT, writeYaml, type YamlValue } from "../../lib/lang/yaml/write.ts";
import { nodeStyle } from "../../lib/lang/yaml/write_scalar.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { TALOS_CACHE_NAMESPACE } from "../../resources/namespaces.ts";
import { encodeYamlSpec } from "../../resources/yaml_spec.ts";
import { namesOf } from "../../server/api/definitions.ts";
import { recordingTest } from "../../lib/base/testing_recordings.ts";

/** One row of the table of the public client's types. */
interface Row {
  readonly type: string;
  readonly default_namespace: string;
  readonly display_type: string;
  readonly print_columns: readonly { readonly name: string; readonly json_path: string }[];
  readonly sensitivity: string;
  readonly protobuf_spec: string | null;
  readonly aliases: readonly string[];
  readonly all_aliases: readonly string[];
}

/** The expected YAML of sample strings. */
interface Scalars {
  readonly strings: readonly Readonly<Record<string, string>>[];
}

/** The expected YAML of one type's specs. */
interface Sample {
  readonly type: string;
  readonly variants: readonly {
    readonly name: string;
    readonly proto_hex: string;
    readonly yaml: string;
  }[];
}

/** The recorded client is 1.11. */
const NEWER_TYPES = [
  "ClusterConfigVersionContracts.omni.sidero.dev",
  "IdentityLabelRules.omni.sidero.dev",
];

function checkTypes(table: readonly Row[]): void {
  const declared = CATALOGUE
    .filter(({ type, namespace }) =>
      namespace !== TALOS_CACHE_NAMESPACE && !type.endsWith(".batuta.altlinux.org") &&
      !NEWER_TYPES.includes(type)
    )
    .map(({ type, namespace, schema, display }) => ({
      type,
      namespace,
      display: display.displayType,
      columns: display.printColumns.map(({ name, jsonPath }) => ({ name, json_path: jsonPath })),
      sensitive: display.sensitive,
      message: schema.typeName === "google.protobuf.Empty" ? null : schema.typeName,
    }))
    .toSorted((left, right) => left.type < right.type ? -1 : 1);
  const wanted = table.map((row) => ({
    type: row.type,
    namespace: row.default_namespace,
    display: row.display_type,
    columns: row.print_columns,
    sensitive: row.sensitivity === "sensitive",
    message: row.protobuf_spec,
  })).toSorted((left, right) => left.type < right.type ? -1 : 1);
  deepStrictEqual(declared, wanted);
}

function checkNames(table: readonly Row[]): void {
  const types = new Map(CATALOGUE.map((type) => [type.type, type]));
  for (const { type, aliases, all_aliases } of table) {
    const declared = types.get(type);
    if (declared === undefined) throw new Error(`No type "${type}"`);
    deepStrictEqual(namesOf(declared), { aliases, allAliases: all_aliases }, type);
  }
}

function checkStrings({ strings }: Scalars): void {
  for (const row of strings) {
    const text = row.string ?? "";
    const write = (value: YamlValue) => writeYaml(value, SPEC_LAYOUT);
    const single = text.startsWith("\n") || text.startsWith(" ");
    const patch = new NodeText(text, single ? "single" : nodeStyle(text));
    deepStrictEqual({
      value: write({ k: text }),
      item: write({ k: [text, "z"] }),
      nested: write({ k: [{ a: "x", b: text }] }),
      key: write({ k: new Map([[text, "v"]]) }),
      patch_item: write({ patches: [patch, "z"] }),
      kubernetes_version: write({ kubernetes_version: new NodeText(text, nodeStyle(text)) }),
    }, {
      value: row.value,
      item: row.item,
      nested: row.nested,
      key: row.key,
      patch_item: row.patch_item,
      kubernetes_version: row.kubernetes_version,
    }, JSON.stringify(text));
  }
}

function checkSpecs(samples: readonly Sample[]): void {
  ok(samples.flatMap(({ variants }) => variants).length > 400);
  for (const { type, variants } of samples) {
    const schema = CATALOGUE.find((each) => each.type === type)?.schema;
    ok(schema !== undefined, type);
    for (const { name, proto_hex, yaml } of variants) {
      const spec = fromBinary(schema, Uint8Array.fromHex(proto_hex));
      const text = encodeYamlSpec(
        schema,
        spec,
        (bytes) => new Uint8Array(zstdDecompressSync(bytes)),
      );
      strictEqual(text, yaml, `${type} ${name}`);
    }
  }
}

recordingTest(
  "resource types and their YAML match the public client",
  "facts/wire",
  async (wire, t) => {
    const json = (path: string) => JSON.parse(wire.read(path));
    const samples = wire.list("yaml_samples").map((file) => json(`yaml_samples/${file}`));
    await t.step("types", () => checkTypes(json("resource_definitions.json")));
    await t.step("names", () => checkNames(json("resource_definitions.json")));
    await t.step("strings as YAML", () => checkStrings(json("yaml_scalars.json")));
    await t.step("specs as YAML", () => checkSpecs(samples));
  },
);
