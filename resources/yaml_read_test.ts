// SPDX-License-Identifier: AGPL-3.0-or-later

import {
  type DescField,
  type DescMessage,
  equals,
  type Message,
  type MessageShape,
  ScalarType,
} from "@bufbuild/protobuf";
import { reflect, type ReflectMessage } from "@bufbuild/protobuf/reflect";
import { strictEqual, throws } from "node:assert/strict";
import { seededRandom } from "../lib/base/testing_random.ts";
import { parseYaml } from "../lib/lang/yaml/parse.ts";
import { KubernetesManifestGroupSpec_Mode as Mode } from "../proto/gen/omni/specs_pb.ts";
import { CATALOGUE } from "./catalogue.ts";
import { Cluster } from "./cluster/cluster.ts";
import { MachineSet } from "./cluster/machine_set.ts";
import { KubernetesManifestGroup } from "./kubernetes/manifests.ts";
import { TALOS_CACHE_NAMESPACE } from "./namespaces.ts";
import { readYamlSpec } from "./yaml_read.ts";
import { encodeYamlSpec } from "./yaml_spec.ts";

/** Messages that cannot be read back, because their YAML omits or renames some fields. */
const ONE_WAY = new Set([
  "specs.ClusterMachineSpec",
  "specs.ClusterMachineConfigPatchesSpec",
  "cosi.resource.meta.ResourceDefinitionSpec",
]);

const TEXTS = [
  "",
  "two words",
  "v1.2.3",
  "1.10",
  "true",
  "null",
  "a: b",
  "a\nb\n",
  "日本",
  "[::1]:80",
];

function scalarOf(type: ScalarType, number: number): unknown {
  if (type === ScalarType.STRING) return TEXTS[number % TEXTS.length];
  if (type === ScalarType.BOOL) return number % 2 === 1;
  if (type === ScalarType.BYTES) return Uint8Array.of(number, number >> 8, 0).slice(0, number % 4);
  if (type === ScalarType.DOUBLE || type === ScalarType.FLOAT) return number / 4;
  return ScalarType[type].endsWith("64") ? BigInt(number) * 10_007n : number;
}

/** Creates a message in which the fraction `share` of the fields is set to random values. */
function makeMessage(schema: DescMessage, share: number, random: () => number): ReflectMessage {
  const message = reflect(schema);
  const next = (): number => Math.floor(random() * 100_000);
  const valueOf = (field: DescField): unknown => {
    if (field.message !== undefined) return makeMessage(field.message, share, random);
    if (field.enum !== undefined) {
      return field.enum.values[next() % field.enum.values.length]?.number;
    }
    return scalarOf(field.scalar, next());
  };
  for (const field of schema.fields) {
    if (random() >= share || field.name.startsWith("compressed_")) continue;
    for (let item = 0; item < 2; item++) {
      if (field.fieldKind === "list") message.get(field).add(valueOf(field));
      else if (field.fieldKind === "map") {
        message.get(field).set(scalarOf(field.mapKey, next()), valueOf(field));
      } else message.set(field, valueOf(field));
    }
  }
  return message;
}

function read<S extends DescMessage>(schema: S, source: string): MessageShape<S> {
  const text = parseYaml(source);
  return readYamlSpec(schema, text.roots[0]?.node, text);
}

Deno.test("readYamlSpec() reads back what encodeYamlSpec() wrote", () => {
  const random = seededRandom(1);
  for (const { type, namespace, schema } of CATALOGUE) {
    if (namespace === TALOS_CACHE_NAMESPACE || ONE_WAY.has(schema.typeName)) continue;
    // No fields, half of the fields, all fields, and all fields with empty values.
    for (
      const [share, values] of [[0, random], [0.5, random], [1, random], [1, () => 0]] as const
    ) {
      const { message } = makeMessage(schema, share, values);
      const text = encodeYamlSpec(schema, message);
      const again: Message = read(schema, text);
      strictEqual(equals(schema, again, message), true, `${type}:\n${text}`);
    }
  }
});

Deno.test("readYamlSpec() reads keys in every spelling, and enums by name", () => {
  for (const key of ["kubernetesversion", "kubernetes_version", "kubernetesVersion"]) {
    strictEqual(read(Cluster.schema, `${key}: 1.34.1`).kubernetesVersion, "1.34.1");
  }
  const set = read(MachineSet.schema, "updateStrategy: rolling");
  strictEqual(set.updateStrategy, 1);
});

Deno.test("readYamlSpec() reads enum names as tables and templates spell them", () => {
  for (const name of ["ONE_TIME", "one-time", "OneTime"]) {
    strictEqual(read(KubernetesManifestGroup.schema, `mode: ${name}`).mode, Mode.ONE_TIME);
  }
});

Deno.test("readYamlSpec() reads durations as text", () => {
  const intervalOf = (text: string): string => {
    const spec = read(Cluster.schema, `backup_configuration: {interval: ${text}}`);
    const { seconds, nanos } = spec.backupConfiguration?.interval ?? {};
    return `${seconds} ${nanos}`;
  };
  strictEqual(intervalOf("24h"), "86400 0");
  strictEqual(intervalOf('"1m30.25s"'), "90 250000000");
  strictEqual(intervalOf("1d"), "86400 0");
  strictEqual(intervalOf("0"), "0 0");
  strictEqual(intervalOf("{seconds: 5}"), "5 0");
  for (const text of ["24", "1w", "soon", `${"9".repeat(400)}h`]) {
    throws(() => intervalOf(text), /interval must be a duration in d, h, m or s/);
  }
});

Deno.test("readYamlSpec() suggests the field that a typo resembles", () => {
  throws(() => read(Cluster.schema, "talosVerison: 1.12.9"), /did you mean talosVersion\?/);
});

Deno.test("readYamlSpec() keeps the literal text of a string field", () => {
  strictEqual(read(Cluster.schema, "talosVersion: 1.10").talosVersion, "1.10");
  strictEqual(read(Cluster.schema, "talosVersion: 0o17").talosVersion, "0o17");
});

Deno.test("readYamlSpec() reports every invalid field, without its value", () => {
  throws(
    () => read(Cluster.schema, "talosVersion: [hush]\ncolour: hush\nfeatures: hush\n"),
    {
      code: "invalidArgument",
      message: new RegExp(
        "line 1: talosVersion must be a single value, not a list; " +
          "line 2: colour is not a field.*line 3: features must be a mapping, not a string$",
      ),
    },
  );
});
