// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Compares the field tables with Talos's own library: no field is missing, and every field is
 * printed and merged alike. The cases are derived from the tables, so they cover a new field too.
 */

import assert from "node:assert/strict";
import { talosMinor } from "../../lib/lang/version.ts";
import { TALOS_MINORS } from "../../resources/talos/minors.ts";
import { diffTexts } from "../../talos/config/diff.ts";
import { applyPatches } from "../../talos/config/patch/patch.ts";
import {
  type ConfigType,
  documentTypes,
  MAIN_KIND,
  PREVIOUS_SCHEMA_VERSION,
  type ScalarName,
  SCHEMA_VERSION,
  type StructType,
} from "../../talos/config/schema/schema.ts";
import { askMachinery, buildMachinery } from "./machinery.ts";

const { program = "", reason } = await buildMachinery();
const ignore = reason !== undefined;

function pathsBelow(path: string, type: ConfigType): string[] {
  if (type.form === "list") return pathsBelow(path, type.item);
  if (type.form === "map") return pathsBelow(path, type.value);
  return type.form === "struct" ? pathsOf(path, type.struct) : [];
}

function pathsOf(path: string, { fields }: StructType): string[] {
  return [...fields.values()]
    .flatMap(({ name, type }) => [`${path}.${name}`, ...pathsBelow(`${path}.${name}`, type)]);
}

Deno.test("the field tables name the version of the library that they are compared with", () => {
  const module = Deno.readTextFileSync(new URL("../support/go/machinery/go.mod", import.meta.url));
  assert.equal(/pkg\/machinery v(\S+)/.exec(module)?.[1], SCHEMA_VERSION);
  const read = TALOS_MINORS.slice(-2).map(({ lastRead }) => lastRead);
  assert.deepEqual([PREVIOUS_SCHEMA_VERSION, SCHEMA_VERSION], read);
});

Deno.test("the field tables have every field of Talos's library", { ignore }, async () => {
  const { stdout, success } = await new Deno.Command(program, { args: ["fields"] }).output();
  const theirs = new Set(new TextDecoder().decode(stdout).trim().split("\n"));
  assert.ok(success && theirs.has("v1alpha1.machine.network.interfaces.vlans.vlanId"));
  const ours = new Set([...documentTypes()].flatMap(([kind, type]) => pathsOf(kind, type)));
  assert.deepEqual([...theirs.difference(ours)], []);
});

/** Two different values of each scalar type, and its zero value if that can be written. */
const SAMPLES: Readonly<Record<ScalarName, readonly unknown[]>> = {
  addr: ["192.0.2.1", "192.0.2.2"],
  addrPort: ["192.0.2.1:1", "192.0.2.2:2"],
  any: [{ list: [1], text: "a" }, { list: [2], text: "b" }],
  arg: [["a"], ["b"], ""],
  base64: ["YQ==", "Yg=="],
  bool: [true, true, false],
  byteSize: ["1GiB", "2GiB"],
  cel: ["true", "false"],
  // The library fails to merge two of them, so no base has one.
  diskMatcher: [undefined, "< 2GB"],
  diskSize: [1_000, 2_000, 0],
  duration: ["1s", "2s", "0s"],
  float: [1.5, 2.5, 0],
  int: [1, 2, 0],
  mac: ["02:00:00:00:00:01", "02:00:00:00:00:02"],
  octal: [1, 2, 0],
  // JSON has no octal numbers.
  octalLiteral: [0, 0, 0],
  percentage: ["1%", "2%"],
  portRange: [1, 2],
  prefix: ["192.0.2.0/24", "198.51.100.0/24"],
  routingTable: ["100", "101"],
  size: ["1GiB", "2GiB"],
  str: ["a", "b", ""],
  trimmed: ["a", "b", ""],
  uint: [1, 2, 0],
  uint16: [1, 2, 0],
  uint32: [1, 2, 0],
  uint8: [1, 2, 0],
  url: ["https://a.example/a", "https://b.example/b"],
};

/** How to fill a document. */
interface Filling {
  /** The index of the sample. */
  readonly sample: number;
  /** Leaves out all list items and map entries, or also all values. */
  readonly without?: "items" | "values";
}

function valueOf(type: ConfigType, filling: Filling): unknown {
  if (type.form === "struct") return fieldsOf(type.struct, filling);
  if (filling.without === "values") return undefined;
  switch (type.form) {
    case "scalar":
      return SAMPLES[type.scalar][filling.sample];
    case "enum": {
      const names = type.names.filter((name) => name !== "");
      return [names.at(-1), names.at(-2), names[0]][filling.sample] ?? names[0];
    }
    case "list": {
      const item = valueOf(type.item, filling);
      return filling.without || item === undefined ? [] : [item];
    }
    case "map":
      return filling.without ? {} : {
        shared: valueOf(type.value, filling),
        [`own${filling.sample}`]: valueOf(type.value, filling),
      };
  }
}

function fieldsOf({ fields }: StructType, filling: Filling): object {
  const known = [...fields.values()].filter(({ since }) => since <= talosMinor(SCHEMA_VERSION));
  return Object.fromEntries(known.map(({ name, type }) => [name, valueOf(type, filling)]));
}

function documentOf(kind: string, type: StructType, filling: Filling): string {
  const header = kind === MAIN_KIND
    ? { version: MAIN_KIND }
    : { apiVersion: MAIN_KIND, kind, ...(type.fields.has("name") && { name: "same" }) };
  return `---\n${JSON.stringify({ ...fieldsOf(type, filling), ...header })}\n`;
}

const FULL: Filling = { sample: 0 };
const BARE: Filling = { sample: 0, without: "values" };

const PAIRS: Readonly<Record<string, readonly [base: Filling, patch: Filling]>> = {
  "other values": [FULL, { sample: 1 }],
  "the same values": [FULL, FULL],
  "zero values": [FULL, { sample: 2 }],
  "empty lists and maps": [FULL, { sample: 1, without: "items" }],
  "no values": [FULL, BARE],
  "values where the base has none": [BARE, FULL],
  "zero values where the base has none": [BARE, { sample: 2 }],
  "empty lists and maps where the base has none": [BARE, { sample: 1, without: "items" }],
};

for (const [name, [left, right]] of Object.entries(PAIRS)) {
  Deno.test(`every document merges like Talos's library: ${name}`, { ignore }, async () => {
    const cases = [...documentTypes()].map(([kind, type]) => ({
      kind,
      config: "",
      base: documentOf(kind, type, left),
      patches: [documentOf(kind, type, right)],
    }));
    const answers = await askMachinery(program, cases);
    const differences = cases.map(({ kind, base, patches }, at) => {
      const { generated = "", generateError } = answers[at] ?? {};
      // The library prints this empty list, which has a meaning, only together with comments.
      const ours = applyPatches(base, patches).replace("destinationAddresses: []\n", "");
      const difference = generateError ?? diffTexts(generated, ours);
      return difference && `${kind}, from theirs to ours:\n${difference}\n`;
    }).join("");
    assert.ok(differences === "", differences);
  });
}
