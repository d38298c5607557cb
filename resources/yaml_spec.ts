// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Writes a resource spec as YAML, in the same format as `omnictl`.
 *
 * All fields are shown, with keys derived from the field names. {@linkcode EXCEPTIONS} lists the
 * messages that have a special format.
 *
 * @module
 */

import type { DescField, DescMessage, DescOneof, Message } from "@bufbuild/protobuf";
import { isFieldSet, ScalarType } from "@bufbuild/protobuf";
import { compareKeys } from "../lib/lang/yaml/key_order.ts";
import {
  NodeText,
  RawScalar,
  SPEC_LAYOUT,
  writeYaml,
  type YamlValue,
} from "../lib/lang/yaml/write.ts";
import { nodeStyle, writeFloat } from "../lib/lang/yaml/write_scalar.ts";
import { keyOf } from "./yaml_read.ts";

/** Returns the content of a compressed field, or `undefined` when it cannot be read here. */
export type Decompress = (compressed: Uint8Array) => Uint8Array | undefined;

type Fields = Readonly<Record<string, unknown>>;

/** The smallest power of ten that `omnictl` prints in exponent notation. */
const FIRST_EXPONENT = 6;

/** Messages whose fields are not shown in the order of their numbers. */
const FIELD_ORDER: Readonly<Record<string, readonly number[]>> = {
  "specs.KubernetesUpgradeStatusSpec": [1, 2, 3, 4, 5, 7, 6],
  "specs.LoadBalancerConfigSpec": [2, 4, 3],
  "specs.MachineInstallDiskStatusSpec": [1, 3, 4, 2],
};

/**
 * Messages with a compressed variant of a field: the names of the plain and the compressed field.
 */
export const COMPRESSED: Readonly<Record<string, readonly [plain: string, compressed: string]>> = {
  "specs.ConfigPatchSpec": ["data", "compressedData"],
  "specs.KubernetesManifestGroupSpec": ["data", "compressedData"],
  "specs.RedactedClusterMachineConfigSpec": ["data", "compressedData"],
  "specs.ClusterMachineConfigSpec": ["data", "compressedData"],
  "specs.ClusterMachineConfigStatusSpec": [
    "redactedCurrentMachineConfig",
    "compressedRedactedMachineConfig",
  ],
  "specs.MachineConfigDiffSpec": ["diff", "compressedDiff"],
  "specs.MachinePendingUpdatesSpec": ["configDiff", "compressedConfigDiff"],
};

/** Messages that have a special YAML format. */
const EXCEPTIONS: Readonly<Record<string, (fields: Fields, decompress: Decompress) => YamlValue>> =
  {
    "specs.ClusterMachineSpec": ({ kubernetesVersion }) => {
      const text = String(kubernetesVersion);
      return { kubernetes_version: new NodeText(text, nodeStyle(text)) };
    },
    "specs.ClusterMachineConfigPatchesSpec": (fields, decompress) => ({
      patches: patchTexts(fields, decompress).map(patchValue),
    }),
    "cosi.resource.meta.NamespaceSpec": ({ description }) => ({ description: String(description) }),
    "cosi.resource.meta.ResourceDefinitionSpec": definitionValue,
  };

function patchTexts(fields: Fields, decompress: Decompress): readonly string[] {
  const compressed = fields.compressedPatches as readonly Uint8Array[];
  if (compressed.length === 0) return fields.patches as readonly string[];
  return compressed.map((patch) => textOf(decompress(patch)));
}

function patchValue(text: string): YamlValue {
  const single = text.startsWith("\n") || text.startsWith(" ");
  return new NodeText(text, single ? "single" : nodeStyle(text));
}

function definitionValue(fields: Fields): YamlValue {
  const columns = fields.printColumns as readonly { name: string; jsonPath: string }[];
  return {
    type: String(fields.resourceType),
    displayType: String(fields.displayType),
    defaultNamespace: String(fields.defaultNamespace),
    aliases: fields.aliases as readonly string[],
    allAliases: fields.allAliases as readonly string[],
    printColumns: columns.map(({ name, jsonPath }) => ({ name, jsonPath })),
    sensitivity: fields.sensitivity === 1 ? "sensitive" : undefined,
  };
}

function textOf(bytes: Uint8Array | undefined): string {
  return bytes === undefined ? "" : new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);
}

function scalarValue(type: ScalarType, value: unknown): YamlValue {
  switch (type) {
    case ScalarType.BYTES:
      return Array.from(value as Uint8Array);
    case ScalarType.DOUBLE:
    case ScalarType.FLOAT:
      return new RawScalar(writeFloat(value as number, FIRST_EXPONENT));
    default:
      return value as string | number | bigint | boolean;
  }
}

/** Shows the decompressed content in the plain field, and leaves the compressed field empty. */
function withoutCompression(
  { typeName, field }: DescMessage,
  fields: Fields,
  decompress: Decompress,
): Fields {
  const names = COMPRESSED[typeName];
  if (names === undefined) return fields;
  const [plain, compressed] = names;
  const bytes = fields[compressed] as Uint8Array;
  if (bytes.length === 0) return fields;
  const content = decompress(bytes);
  const asBytes = field[plain]?.fieldKind === "scalar" && field[plain].scalar === ScalarType.BYTES;
  const empty = new Uint8Array();
  return {
    ...fields,
    [plain]: asBytes ? content ?? empty : textOf(content),
    [compressed]: empty,
  };
}

/** Whether Batuta has added the field to one of Omni's messages. */
export function isAddedField({ number }: DescField): boolean {
  return number >= 1000;
}

/** The numbers of the fields that Omni's client has gained after 1.11, by message. */
const NEWER_FIELDS: Readonly<Record<string, readonly number[]>> = {
  "specs.ClusterSpec.Features": [6],
  "specs.ClusterStatusSpec": [13, 14, 15],
  "specs.MachineSetSpec": [10],
  "specs.MachineSetNodeSpec": [1],
  "specs.SiderolinkAPIConfigSpec": [6],
};

/** Whether some clients lack a field. It is shown only if it is set, so that they can read the rest. */
export function isOptionalInYaml(field: DescField): boolean {
  return isAddedField(field) ||
    NEWER_FIELDS[field.parent.typeName]?.includes(field.number) === true;
}

/** Caches the fields and oneofs of each message type in output order. */
const layouts = new WeakMap<DescMessage, Layout>();

type Layout = readonly { readonly key: string; readonly member: DescField | DescOneof }[];

function layoutOf(desc: DescMessage): Layout {
  const known = layouts.get(desc);
  if (known !== undefined) return known;
  const order = FIELD_ORDER[desc.typeName];
  const rank = (field: DescField): number => order?.indexOf(field.number) ?? field.number;
  const members = new Set<DescField | DescOneof>();
  for (const field of desc.fields.toSorted((left, right) => rank(left) - rank(right))) {
    members.add(field.oneof ?? field);
  }
  const layout = Array.from(members, (member) => ({ key: keyOf(member.name), member }));
  layouts.set(desc, layout);
  return layout;
}

function messageValue(desc: DescMessage, message: Message, decompress: Decompress): YamlValue {
  const own = message as unknown as Fields;
  const exception = EXCEPTIONS[desc.typeName];
  if (exception !== undefined) return exception(own, decompress);
  const fields = withoutCompression(desc, own, decompress);
  const shown = new Map<string, YamlValue>();
  for (const { key, member } of layoutOf(desc)) {
    if (member.kind === "field" && isOptionalInYaml(member) && !isFieldSet(message, member)) {
      continue;
    }
    const value = fields[member.localName];
    shown.set(
      key,
      member.kind === "oneof"
        ? oneofValue(member, value as { case?: string; value?: unknown }, decompress)
        : fieldValue(member, value, decompress),
    );
  }
  return shown;
}

function oneofValue(
  oneof: DescOneof,
  chosen: { readonly case?: string; readonly value?: unknown },
  decompress: Decompress,
): YamlValue {
  const field = oneof.fields.find(({ localName }) => localName === chosen.case);
  if (field === undefined) return null;
  return { [keyOf(field.name)]: fieldValue(field, chosen.value, decompress) };
}

function fieldValue(field: DescField, value: unknown, decompress: Decompress): YamlValue {
  if (value === undefined) return null;
  switch (field.fieldKind) {
    case "scalar":
      return scalarValue(field.scalar, value);
    case "enum":
      return value as number;
    case "message":
      return messageValue(field.message, value as Message, decompress);
    case "list":
      return (value as readonly unknown[]).map((item) => elementValue(field, item, decompress));
    case "map":
      return new Map(
        Object.entries(value as Fields)
          .toSorted(([left], [right]) => compareMapKeys(field.mapKey, left, right))
          .map(([key, item]) => [
            field.mapKey === ScalarType.STRING ? key : new RawScalar(key),
            elementValue(field, item, decompress),
          ]),
      );
  }
}

function compareMapKeys(type: ScalarType, left: string, right: string): number {
  if (type === ScalarType.STRING) return compareKeys(left, right);
  if (type === ScalarType.BOOL) return left < right ? -1 : 1;
  return BigInt(left) < BigInt(right) ? -1 : 1;
}

function elementValue(
  field: DescField & { fieldKind: "list" | "map" },
  value: unknown,
  decompress: Decompress,
): YamlValue {
  if (field.message !== undefined) {
    return messageValue(field.message, value as Message, decompress);
  }
  if (field.scalar !== undefined) return scalarValue(field.scalar, value);
  return value as number;
}

/**
 * Formats a spec as YAML.
 *
 * @param decompress Decompresses fields. A field that it cannot decompress is shown as empty.
 */
export function encodeYamlSpec(
  schema: DescMessage,
  spec: Message,
  decompress: Decompress = () => undefined,
): string {
  return writeYaml(messageValue(schema, spec, decompress), SPEC_LAYOUT);
}
