// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok } from "node:assert/strict";
import {
  create,
  type DescEnum,
  type DescFile,
  type DescMessage,
  type DescService,
  fromBinary,
  toBinary,
  toJson,
} from "@bufbuild/protobuf";
import { FileDescriptorProtoSchema } from "@bufbuild/protobuf/wkt";
import { ClusterStatusSpecSchema, file_omni_specs } from "../../../proto/gen/omni/specs_pb.ts";
import { enumDesc, fileDesc, messageDesc, serviceDesc } from "./descriptors.ts";

const GENERATED = new URL("../../../proto/gen/", import.meta.url);

async function* generatedFiles(folder: URL): AsyncGenerator<DescFile> {
  for (const { name, isDirectory } of Deno.readDirSync(folder)) {
    if (isDirectory) yield* generatedFiles(new URL(`${name}/`, folder));
    else {
      const exported = Object.values<{ kind?: string }>(await import(new URL(name, folder).href));
      yield* exported.filter((value): value is DescFile => value.kind === "file");
    }
  }
}

/** Describes a file and its imports as the generated code does in the bundle. */
function lazyFileOf(file: DescFile, known = new Map<DescFile, DescFile>()): DescFile {
  if (file.name.startsWith("google/protobuf/")) return file;
  const lazy = known.get(file) ?? fileDesc(
    toBinary(FileDescriptorProtoSchema, file.proto).toBase64({ omitPadding: true }),
    file.dependencies.map((each) => lazyFileOf(each, known)),
  );
  known.set(file, lazy);
  return lazy;
}

/** What encoding depends on, with other types by name. */
function summaryOf(type: DescMessage | DescEnum | DescService): unknown {
  const parts = type.kind === "message"
    ? type.fields.map((field) => ({
      ...field,
      parent: undefined,
      getDefaultValue: undefined,
      toString: undefined,
      oneof: field.oneof?.name,
      message: field.message?.typeName,
      enum: field.enum?.typeName,
    }))
    : type.kind === "enum"
    ? [type.open, type.values.map(({ localName, number }) => [localName, number])]
    : type.methods.map((each) => [each.name, each.methodKind, `${each.input}`, `${each.output}`]);
  return [type.typeName, type.file.edition, parts];
}

function compareMessage(lazy: DescFile, message: DescMessage, path: [number, ...number[]]): void {
  deepStrictEqual(summaryOf(messageDesc(lazy, ...path)), summaryOf(message));
  message.nestedMessages.forEach((each, index) => compareMessage(lazy, each, [...path, index]));
  message.nestedEnums.forEach((each, index) =>
    deepStrictEqual(summaryOf(enumDesc(lazy, ...path, index)), summaryOf(each))
  );
}

Deno.test("every generated type has the same descriptor when it is decoded on first use", async () => {
  const known = new Map<DescFile, DescFile>();
  for await (const file of generatedFiles(GENERATED)) {
    const lazy = lazyFileOf(file, known);
    file.messages.forEach((each, index) => compareMessage(lazy, each, [index]));
    file.enums.forEach((each, index) =>
      deepStrictEqual(summaryOf(enumDesc(lazy, index)), summaryOf(each))
    );
    file.services.forEach((each, index) =>
      deepStrictEqual(summaryOf(serviceDesc(lazy, index)), summaryOf(each))
    );
  }
  ok(known.has(file_omni_specs));
});

Deno.test("a message is decoded without the unrelated messages of its file", () => {
  const index = file_omni_specs.messages.indexOf(ClusterStatusSpecSchema);
  const schema = messageDesc(lazyFileOf(file_omni_specs), index);
  const bytes = toBinary(
    ClusterStatusSpecSchema,
    create(ClusterStatusSpecSchema, { machines: { total: 3, healthy: 2 } }),
  );
  deepStrictEqual(toJson(schema, fromBinary(schema, bytes)), {
    machines: { total: 3, healthy: 2 },
  });
  deepStrictEqual(schema.file.messages.map(({ name }) => name), ["ClusterStatusSpec", "Machines"]);
});
