// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok } from "node:assert/strict";
import { readdirSync } from "node:fs";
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
import { ClusterStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { enumDesc, fileDesc, type LazyFile, messageDesc, serviceDesc } from "./lazy_descriptors.ts";

const GENERATED = new URL("../../proto/gen/", import.meta.url);

/** Declares a generated file and its imports as the bundle does. */
function lazyOf(file: DescFile, declared = new Map<DescFile, LazyFile>()): LazyFile {
  return declared.getOrInsertComputed(file, () => {
    const source = Deno.readTextFileSync(new URL(`${file.name}_pb.ts`, GENERATED));
    return fileDesc(
      /fileDesc\("([^"]+)"/.exec(source)?.[1] ?? "",
      file.dependencies.map((each) =>
        each.name.startsWith("google/protobuf/") ? each : lazyOf(each, declared)
      ),
    );
  });
}

/** All that a descriptor says, and the members of the types that it names. */
function describe(desc: DescMessage | DescEnum | DescService): string {
  return JSON.stringify([desc.typeName, members(desc)], (key, value) => {
    if (["parent", "oneof", "proto"].includes(key)) return value?.name;
    const isNamed = ["message", "enum", "input", "output"].includes(key) && value !== undefined;
    return isNamed ? [value.kind, value.typeName, members(value).map(({ name }) => name)] : value;
  });
}

function members(desc: DescMessage | DescEnum | DescService): readonly { name: string }[] {
  return desc.kind === "message" ? desc.fields : desc.kind === "enum" ? desc.values : desc.methods;
}

Deno.test("every lazy descriptor equals the library's", async () => {
  const declared = new Map<DescFile, LazyFile>();
  let count = 0;
  for (const name of readdirSync(GENERATED, { recursive: true, encoding: "utf8" })) {
    if (!name.endsWith("_pb.ts")) continue;
    const exported = Object.values<DescFile>(await import(new URL(name, GENERATED).href));
    const file = exported.find(({ kind }) => kind === "file");
    ok(file !== undefined, name);
    const lazy = lazyOf(file, declared);
    const compare = (messages: DescMessage[], enums: DescEnum[], path: number[]): void => {
      for (const [at, each] of enums.entries()) {
        deepStrictEqual(describe(enumDesc(lazy, ...path, at)), describe(each));
      }
      for (const [at, each] of messages.entries()) {
        count++;
        deepStrictEqual(describe(messageDesc(lazy, ...path, at)), describe(each));
        compare(each.nestedMessages, each.nestedEnums, [...path, at]);
      }
    };
    compare(file.messages, file.enums, []);
    deepStrictEqual(
      file.services.map((_, at) => describe(serviceDesc(lazy, at))),
      file.services.map(describe),
    );
  }
  ok(count > 1_000);
});

Deno.test("a message is read with only the types that it has", () => {
  const real = ClusterStatusSpecSchema;
  const file = lazyOf(real.file);
  const schemas = real.file.messages.map((_, at) => messageDesc(file, at));
  const decoded = () => file.contents?.parts.flatMap((part) => part.registry ? part.name : []);
  deepStrictEqual(decoded(), undefined);

  const lazy = schemas[real.file.messages.indexOf(real)];
  ok(lazy !== undefined);
  const spec = create(real, { ready: true, phase: 2, machines: { total: 3 } });
  deepStrictEqual(toJson(lazy, fromBinary(lazy, toBinary(real, spec))), toJson(real, spec));
  ok(decoded()?.includes("Machines") && Number(decoded()?.length) < 10, String(decoded()));
});
