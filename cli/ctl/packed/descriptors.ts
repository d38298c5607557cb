// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Protobuf descriptors that are decoded type by type, on first use.
 *
 * Generated code decodes a whole `.proto` file and its imports when it is loaded: hundreds of
 * messages, of which a command uses a few. In the bundle of `ctl`, this module takes the place of
 * the library's functions of the same names. Its descriptors are proxies, so compare them by
 * `typeName` and not by identity.
 *
 * @module
 */

import type { DescEnum, DescFile, DescMessage, DescService } from "@bufbuild/protobuf";
import * as library from "@bufbuild/protobuf/codegenv2";
import { BinaryReader, BinaryWriter, WireType } from "@bufbuild/protobuf/wire";

// Field numbers in `google/protobuf/descriptor.proto`.
const NAME = 1;
const FILE = { package: 2, message: 4, enum: 5, service: 6 };
const MESSAGE = { field: 2, nested: 3 };
const SERVICE = { method: 2 };
const FIELD = { typeName: 6 };
const METHOD = { input: 2, output: 3 };

/** A top-level message, enum or service. */
interface Declaration {
  readonly source: Source;
  /** Its field number in the file's descriptor. */
  readonly kind: number;
  readonly bytes: Uint8Array;
  /** The full name, with a leading dot. */
  readonly name: string;
  /** The partial file that contains it, and its index there. */
  decoded?: { readonly file: DescFile; readonly index: number };
}

/** A `.proto` file, split into its declarations. */
interface Source {
  readonly name: string;
  /** The other fields of the descriptor, such as the package and the syntax. */
  readonly header: Field[];
  readonly declarations: Declaration[];
  readonly imports: readonly DescFile[];
}

type Field = readonly [number: number, bytes: Uint8Array];

const sources = new WeakMap<DescFile, () => Source>();
const decoder = new TextDecoder();

function once<T>(make: () => T): () => T {
  let value: T | undefined;
  return () => value ??= make();
}

function lazy<T extends object>(make: () => T): T {
  const get = once(make);
  return new Proxy({} as T, {
    get: (_, key) => Reflect.get(get(), key),
    has: (_, key) => key in get(),
  });
}

/** The length-delimited fields of a message. */
function fieldsOf(bytes: Uint8Array): Field[] {
  const fields: Field[] = [];
  for (const reader = new BinaryReader(bytes); reader.pos < reader.len;) {
    const [number, wireType] = reader.tag();
    if (wireType === WireType.LengthDelimited) fields.push([number, reader.bytes()]);
    else reader.skip(wireType, number);
  }
  return fields;
}

function valuesOf(fields: readonly Field[], ...numbers: readonly number[]): Uint8Array[] {
  return fields.filter(([number]) => numbers.includes(number)).map(([, bytes]) => bytes);
}

/** The name of a declaration, which protobuf encodes first, because its field number is 1. */
function nameOf(bytes: Uint8Array): string {
  const reader = new BinaryReader(bytes);
  reader.tag();
  return decoder.decode(reader.bytes());
}

function split(encoded: string, imports: readonly DescFile[]): Source {
  const bytes = Uint8Array.fromBase64(encoded);
  const fields = fieldsOf(bytes);
  const [packageName] = valuesOf(fields, FILE.package);
  const prefix = packageName === undefined ? "." : `.${decoder.decode(packageName)}.`;
  const source: Source = { name: nameOf(bytes), header: [], declarations: [], imports };
  for (const [kind, bytes] of fields) {
    if (kind === FILE.message || kind === FILE.enum || kind === FILE.service) {
      source.declarations.push({ source, kind, bytes, name: prefix + nameOf(bytes) });
    } else if (kind !== NAME) source.header.push([kind, bytes]);
  }
  return source;
}

/** The full names of the types that a declaration refers to. */
function referencesOf(kind: number, bytes: Uint8Array): string[] {
  const fields = fieldsOf(bytes);
  const texts = (outer: number, ...inner: number[]): string[] =>
    valuesOf(fields, outer).flatMap((each) => valuesOf(fieldsOf(each), ...inner))
      .map((text) => decoder.decode(text));
  if (kind === FILE.service) return texts(SERVICE.method, METHOD.input, METHOD.output);
  if (kind === FILE.enum) return [];
  const nested = valuesOf(fields, MESSAGE.nested).flatMap((each) => referencesOf(kind, each));
  return [...texts(MESSAGE.field, FIELD.typeName), ...nested];
}

/** The declaration that is or contains a type; `undefined` for a well-known type. */
function findDeclaration(from: Source, typeName: string): Declaration | undefined {
  const find = (source: Source | undefined): Declaration | undefined =>
    source?.declarations.find(({ name }) =>
      typeName.startsWith(name) && (typeName[name.length] ?? ".") === "."
    );
  if (typeName.startsWith(".google.protobuf.")) return undefined;
  return from.imports.reduce((found, file) => found ?? find(sources.get(file)?.()), find(from));
}

/** Decodes a declaration as a partial file, with the undecoded ones of its file that it needs. */
function decode(first: Declaration): NonNullable<Declaration["decoded"]> {
  if (first.decoded !== undefined) return first.decoded;
  const { source } = first;
  const members = new Set([first]);
  // The files of the well-known types come from the library, and are already decoded.
  const imports = new Set(source.imports.filter((file) => !sources.has(file)));
  for (const { kind, bytes } of members) {
    for (const typeName of referencesOf(kind, bytes)) {
      const needed = findDeclaration(source, typeName);
      if (needed === undefined) continue;
      if (needed.source === source && needed.decoded === undefined) members.add(needed);
      else imports.add(decode(needed).file);
    }
  }
  const writer = new BinaryWriter();
  writer.tag(NAME, WireType.LengthDelimited).string(`${source.name}#${first.name}`);
  const declared = [...members].map(({ kind, bytes }): Field => [kind, bytes]);
  for (const [number, bytes] of [...source.header, ...declared]) {
    writer.tag(number, WireType.LengthDelimited).bytes(bytes);
  }
  const file = library.fileDesc(writer.finish().toBase64(), [...imports]);
  for (const ofKind of Map.groupBy(members, ({ kind }) => kind).values()) {
    ofKind.forEach((member, index) => member.decoded = { file, index });
  }
  return { file, index: 0 };
}

function decodeAt(file: DescFile, kind: number, index: number): [file: DescFile, index: number] {
  const found = sources.get(file)?.().declarations.filter((each) => each.kind === kind)[index];
  const decoded = found === undefined ? { file, index } : decode(found);
  return [decoded.file, decoded.index];
}

/** Describes a file. Reading a property of the result decodes the whole file. */
export function fileDesc(encoded: string, imports: DescFile[] = []): DescFile {
  const file = lazy(() => library.fileDesc(encoded, imports));
  sources.set(file, once(() => split(encoded, imports)));
  return file;
}

/** Describes the message at a path of indexes. */
export function messageDesc(file: DescFile, index: number, ...nested: number[]): DescMessage {
  return lazy(() => library.messageDesc(...decodeAt(file, FILE.message, index), ...nested));
}

/** Describes the enum at a path of indexes. A longer path starts with a message. */
export function enumDesc(file: DescFile, index: number, ...nested: number[]): DescEnum {
  const kind = nested.length === 0 ? FILE.enum : FILE.message;
  return lazy(() => library.enumDesc(...decodeAt(file, kind, index), ...nested));
}

/** Describes the service at an index. */
export function serviceDesc(file: DescFile, index: number): DescService {
  return lazy(() => library.serviceDesc(...decodeAt(file, FILE.service, index)));
}
