// SPDX-License-Identifier: AGPL-3.0-or-later

import { create, type DescMessage, fromBinary, type Message } from "@bufbuild/protobuf";
import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { zstdDecompressSync } from "node:zlib";
import { NodeText, SPEC_LAYOUT, writeYaml, type YamlValue } from "../lang/yaml/write.ts";
import { nodeStyle } from "../lang/yaml/write_scalar.ts";
import { ClusterStatusMetricsSpecSchema } from "../proto/gen/omni/specs_pb.ts";
import { CATALOGUE } from "./catalogue.ts";
import { encodeYamlSpec } from "./yaml_spec.ts";

const WIRE = new URL("../../shared/facts/wire/", import.meta.url);

function readJson(path: string): unknown {
  try {
    return JSON.parse(Deno.readTextFileSync(new URL(path, WIRE)));
  } catch {
    return undefined;
  }
}

/** The expected text of chosen strings. */
interface Scalars {
  readonly strings: readonly Readonly<Record<string, string>>[];
}

/** The expected text of one type's specs. */
interface Sample {
  readonly type: string;
  readonly variants: readonly {
    readonly name: string;
    readonly proto_hex: string;
    readonly yaml: string;
  }[];
}

const scalars = readJson("yaml_scalars.json") as Scalars | undefined;
const ignore = scalars === undefined;

function decodeHex(schema: DescMessage, hex: string): Message {
  return fromBinary(schema, Uint8Array.fromHex(hex));
}

function decompress(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(zstdDecompressSync(bytes));
}

function sampleFiles(): string[] {
  return [...Deno.readDirSync(new URL("yaml_samples/", WIRE))].map(({ name }) => name).sort();
}

Deno.test({
  name: "writeYaml() writes strings as the public client does (needs ../shared)",
  ignore,
  fn() {
    for (const row of scalars?.strings ?? []) {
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
  },
});

Deno.test("encodeYamlSpec() writes numbers as keys without quotes, by value", () => {
  const spec = create(ClusterStatusMetricsSpecSchema, { phases: { "10": 1, "-2": 3, "9": 4 } });
  strictEqual(
    encodeYamlSpec(ClusterStatusMetricsSpecSchema, spec),
    "notreadycount: 0\nphases:\n    -2: 3\n    9: 4\n    10: 1\n",
  );
});

Deno.test({
  name: "encodeYamlSpec() equals the samples of every type (needs ../shared)",
  ignore,
  fn() {
    const types = new Map(CATALOGUE.map((type) => [type.type, type]));
    let count = 0;
    for (const file of sampleFiles()) {
      const sample = readJson(`yaml_samples/${file}`) as Sample;
      const schema = types.get(sample.type)?.schema;
      if (schema === undefined) throw new Error(`No type "${sample.type}"`);
      for (const { name, proto_hex, yaml } of sample.variants) {
        const text = encodeYamlSpec(schema, decodeHex(schema, proto_hex), decompress);
        strictEqual(text, yaml, `${sample.type} ${name}`);
        count++;
      }
    }
    strictEqual(count > 400, true, `only ${count} samples`);
  },
});
