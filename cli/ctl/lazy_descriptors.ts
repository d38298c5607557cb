// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decodes each protobuf type on its first use. In the bundle of `ctl`, this module replaces
 * `@bufbuild/protobuf/codegenv2`, which decodes whole files when they are imported: hundreds of
 * types, of which a command uses a few.
 *
 * The library still builds every descriptor, from a file that has only one top-level type. So two
 * descriptors of one type may differ in identity, and their `file` lists no other types.
 *
 * @module
 */

import {
  createFileRegistry,
  type DescEnum,
  type DescFile,
  type DescMessage,
  type DescService,
  fromBinary,
  mergeFromBinary,
} from "@bufbuild/protobuf";
import { protoCamelCase } from "@bufbuild/protobuf/reflect";
import { BinaryReader } from "@bufbuild/protobuf/wire";
import {
  type DescriptorProto,
  FieldDescriptorProto_Type as FieldType,
  FileDescriptorProtoSchema,
} from "@bufbuild/protobuf/wkt";

type Desc = DescMessage | DescEnum | DescService;

type Kind = Desc["kind"];

/** A top-level type, as the encoded field of its file. */
interface Part {
  readonly kind: Kind;
  readonly name: string;
  readonly bytes: Uint8Array;
  registry?: ReturnType<typeof createFileRegistry>;
}

interface Contents {
  /** The package, with a dot after it. */
  readonly prefix: string;
  readonly parts: readonly Part[];
  /** The other encoded fields, such as the syntax. */
  readonly header: Uint8Array;
}

/** What generated code passes around in place of a `DescFile`. */
export interface LazyFile {
  readonly base64: string;
  /** The well-known types come from the library. */
  readonly imports: readonly (LazyFile | DescFile)[];
  contents?: Contents;
}

/** Numbers of the fields of `FileDescriptorProto`. */
const PACKAGE = 2;
const KINDS: Readonly<Record<number, Kind>> = { 4: "message", 5: "enum", 6: "service" };

function readContents(base64: string): Contents {
  const file = Uint8Array.fromBase64(base64);
  const [reader, parts, header] = [new BinaryReader(file), [] as Part[], [] as number[]];
  let prefix = "";
  while (reader.pos < reader.len) {
    const start = reader.pos;
    const [number, wireType] = reader.tag();
    const kind = KINDS[number];
    if (kind === undefined) {
      if (number === PACKAGE) prefix = `${reader.string()}.`;
      else reader.skip(wireType);
      header.push(...file.subarray(start, reader.pos));
      continue;
    }
    const end = reader.uint32() + reader.pos;
    // The name is the first field of every type.
    reader.tag();
    parts.push({ kind, name: reader.string(), bytes: file.subarray(start, end) });
    reader.pos = end;
  }
  return { prefix, parts, header: Uint8Array.from(header) };
}

function contentsOf(file: LazyFile): Contents {
  return file.contents ??= readContents(file.base64);
}

/** An object that inherits from the result of `load`, once something other than `known` is read. */
function standIn<T extends Desc>(known: Partial<T>, load: () => Desc | undefined): T {
  const inherit = (): Desc => {
    const real = load();
    if (real === undefined) throw new TypeError("Generated code names an unknown protobuf type");
    Object.setPrototypeOf(known, real);
    return real;
  };
  const pending = new Proxy({}, {
    get: (_, key) => Reflect.get(inherit(), key),
    has: (_, key) => key in inherit(),
  });
  return Object.setPrototypeOf(known, pending);
}

/** Restores the JSON names that generated code omits, and collects the types that fields have. */
function prepare(message: DescriptorProto, used: Map<string, Kind>): void {
  for (const field of message.field) {
    field.jsonName ||= protoCamelCase(field.name);
    if (field.typeName !== "") {
      used.set(field.typeName.slice(1), field.type === FieldType.ENUM ? "enum" : "message");
    }
  }
  for (const nested of message.nestedType) prepare(nested, used);
}

function isWithin(typeName: string, outer: string): boolean {
  return `${typeName}.`.startsWith(`${outer}.`);
}

/** Looks for a type in a file and its imports. */
function findType(from: LazyFile, typeName: string): Desc | undefined {
  for (const file of [from, ...from.imports]) {
    if (!("base64" in file)) continue;
    const { prefix, parts } = contentsOf(file);
    if (!typeName.startsWith(prefix)) continue;
    const [outer] = typeName.slice(prefix.length).split(".");
    const part = parts.find(({ name }) => name === outer);
    if (part !== undefined) return decode(file, part, typeName);
  }
  return undefined;
}

function buildRegistry(file: LazyFile, part: Part): NonNullable<Part["registry"]> {
  const { prefix, header } = contentsOf(file);
  const proto = fromBinary(FileDescriptorProtoSchema, header);
  mergeFromBinary(FileDescriptorProtoSchema, proto, part.bytes);
  const used = new Map<string, Kind>();
  for (const message of proto.messageType) prepare(message, used);
  for (const { inputType, outputType } of proto.service[0]?.method ?? []) {
    used.set(inputType.slice(1), "message").set(outputType.slice(1), "message");
  }
  const standIns = [...used]
    .filter(([name]) => !isWithin(name, prefix + part.name) && !isWithin(name, "google.protobuf"))
    .map(([typeName, kind]) => standIn({ kind, typeName }, () => findType(file, typeName)));
  // A registry would decode each of `messages`, to find its nested types. It takes `enums` as they are.
  const others = { kind: "file", proto: { name: "" }, messages: [], enums: standIns };
  const imports = [
    { ...others, services: [], extensions: [], dependencies: [] } as unknown as DescFile,
    ...file.imports.filter((each): each is DescFile => !("base64" in each)),
  ];
  proto.dependency = imports.map((each) => each.proto.name);
  return createFileRegistry(proto, (name) => imports.find((each) => each.proto.name === name));
}

function decode(file: LazyFile, part: Part, typeName: string): Desc | undefined {
  return (part.registry ??= buildRegistry(file, part)).get(typeName) as Desc | undefined;
}

function topLevel(file: LazyFile, kind: Kind, index: number | undefined): Desc | undefined {
  const { prefix, parts } = contentsOf(file);
  const part = parts.filter((each) => each.kind === kind)[index ?? -1];
  return part && decode(file, part, prefix + part.name);
}

function findMessage(file: LazyFile, [index, ...path]: readonly number[]): DescMessage | undefined {
  const outer = topLevel(file, "message", index) as DescMessage | undefined;
  return path.reduce((message, at) => message?.nestedMessages[at], outer);
}

export function fileDesc(base64: string, imports: LazyFile["imports"] = []): LazyFile {
  return { base64, imports };
}

export function messageDesc(file: LazyFile, ...path: number[]): DescMessage {
  return standIn<DescMessage>({ kind: "message" }, () => findMessage(file, path));
}

export function enumDesc(file: LazyFile, ...path: number[]): DescEnum {
  return standIn<DescEnum>(
    { kind: "enum" },
    () =>
      path.length === 1
        ? topLevel(file, "enum", path[0])
        : findMessage(file, path.slice(0, -1))?.nestedEnums[path.at(-1) ?? -1],
  );
}

export function serviceDesc(file: LazyFile, index: number): DescService {
  return standIn<DescService>({ kind: "service" }, () => topLevel(file, "service", index));
}
