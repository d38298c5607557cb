// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks the catalogues of resource types and of controllers against each other.
 *
 * Names are unique, every input and output is a catalogued type, and the writer that a type declares
 * agrees with the outputs of the controllers and with its access. A file that is named as a writer or
 * a reader imports the type, by the module graph that Deno resolves.
 *
 * Whatever clients may write has an effect: beside its type each field names the controller that
 * reads it, or the reason for which it is refused. A reader has the type among its inputs.
 *
 * Each type that the API serves says who reads and writes it, and none shows a secret to Readers.
 *
 * @module
 */

import type { DescMessage } from "@bufbuild/protobuf";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { ResourceType } from "../cosi/resource.ts";
import { type WritableAccess, writableAccess } from "../resources/access.ts";
import { CATALOGUE } from "../resources/catalogue.ts";
import { type AnyFates, isAnswer } from "../resources/fates.ts";
import { satisfies } from "../resources/auth/roles.ts";
import { rightsOf } from "../resources/rights.ts";
import { readEdges } from "./module_graph.ts";
import { declareControllers } from "./declared_controllers.ts";
import { type Finding, reportFindings, ROOT } from "./tree.ts";

/** What this check needs to know of a controller. */
export interface ControllerOutline {
  readonly name: string;
  readonly primary?: ResourceType;
  readonly mapped: readonly { readonly type: ResourceType }[];
  readonly output: { readonly type: ResourceType };
}

/** All that is checked against each other. */
export interface Catalogues {
  readonly types: readonly ResourceType[];
  readonly controllers: readonly ControllerOutline[];
  /** What the files import that types name as their writers and readers, by path. */
  readonly imported: ReadonlyMap<string, ReadonlySet<unknown>>;
}

const TYPES_FILE = "resources/catalogue.ts";
const CONTROLLERS_FILE = "controllers/catalogue.ts";

/** Finds every value that occurs more than once. */
function repeated(values: readonly string[]): string[] {
  return [...new Set(values.filter((value, index) => values.indexOf(value) !== index))];
}

/** Finds names that are used twice, in each list where they have to be unique. */
export function findRepeatedNames({ types, controllers }: Catalogues): Finding[] {
  const names = (list: readonly ResourceType[]) =>
    // An alias may equal the name of its own type, never that of another one.
    list.flatMap(({ type, display }) => [...new Set([type.toLowerCase(), ...display.aliases])]);
  return [
    ...repeated(names(types)).map((name) => ({
      file: TYPES_FILE,
      message: `"${name}" names two resource types`,
    })),
    ...repeated(controllers.map(({ name }) => name)).map((name) => ({
      file: CONTROLLERS_FILE,
      message: `"${name}" names two controllers`,
    })),
  ];
}

/** Finds inputs and outputs of controllers that are not catalogued. */
export function findUnknownTypes({ types, controllers }: Catalogues): Finding[] {
  const known = new Set(types);
  const findings: Finding[] = [];
  for (const { name, primary, mapped, output } of controllers) {
    for (const type of [primary, ...mapped.map(({ type }) => type), output.type]) {
      if (type === undefined || known.has(type)) continue;
      findings.push({
        file: CONTROLLERS_FILE,
        message: `"${name}" declares "${type.type}", which is not in ${TYPES_FILE}`,
      });
    }
  }
  return findings;
}

/** Finds types whose writer is not the one that they declare. */
export function findWriterFaults(catalogues: Catalogues): Finding[] {
  return catalogues.types.flatMap((type) =>
    objectionsToWriter(type, catalogues).map((objection) => ({
      file: TYPES_FILE,
      message: `"${type.type}" has the writer "${type.writer}", but ${objection}`,
    }))
  );
}

function objectionsToWriter(type: ResourceType, { controllers, imported }: Catalogues): string[] {
  const { writer, access } = type;
  const isShared = writer === "clientsAndController";
  const objections: string[] = [];
  const names = controllers.filter(({ output }) => output.type === type).map(({ name }) => name);
  if (names.length !== (isShared || writer === "controller" ? 1 : 0)) {
    objections.push(`it is the output of ${names.join(" and ") || "no controller"}`);
  }
  const isWritable = writableAccess(access)?.effect !== undefined;
  if (isWritable !== (isShared || writer === "clients")) {
    objections.push(`its access is ${isWritable ? "" : "not "}writable()`);
  }
  if (isFile(writer) && !imported.get(writer)?.has(type)) {
    objections.push("no such file imports it");
  }
  return objections;
}

function isFile(name: string): boolean {
  return name.endsWith(".ts");
}

/** Finds fields that clients may write and whose reader does not read them. */
export function findReaderFaults({ types, controllers, imported }: Catalogues): Finding[] {
  const inputs = new Map<string, ReadonlySet<unknown>>(imported);
  for (const { name, primary, mapped } of controllers) {
    inputs.set(name, new Set([primary, ...mapped.map(({ type }) => type)]));
  }
  const findings: Finding[] = [];
  for (const type of types.filter(({ access }) => typeof access === "object")) {
    const access = writableAccess(type.access);
    const report = (message: string): void => void findings.push({ file: TYPES_FILE, message });
    if (access === undefined) {
      report(`"${type.type}" does not say what becomes of what clients write`);
      continue;
    }
    for (const [path, reader] of readersOf(type, access)) {
      if (inputs.get(reader)?.has(type)) continue;
      report(`"${reader}" does not read "${type.type}", which names it for ${path}`);
    }
  }
  return findings;
}

/** The readers that a type names, with what they are named for. */
function readersOf(
  type: ResourceType,
  { effect }: WritableAccess<DescMessage>,
): [string, string][] {
  if (effect === undefined || "kind" in effect) return [];
  const { reader, fields } = effect;
  return [["the resource", reader.reader], ...readersInside("spec", type.schema, fields)];
}

function readersInside(path: string, { fields }: DescMessage, fates: AnyFates): [string, string][] {
  return fields.flatMap((field): [string, string][] => {
    const name = `${path}.${field.localName}`;
    const fate = fates[field.localName];
    if (fate === undefined) return [[name, "nobody"]];
    if (isAnswer(fate)) return fate.kind === "read" ? [[name, fate.reader]] : [];
    return field.message === undefined ? [] : readersInside(name, field.message, fate);
  });
}

/** Finds types that do not say who reads and writes them, or say what cannot be meant. */
export function findRightsFaults({ types }: Pick<Catalogues, "types">): Finding[] {
  return types.flatMap((type) =>
    objectionsToRights(type).map((objection) => ({
      file: TYPES_FILE,
      message: `"${type.type}" ${objection}`,
    }))
  );
}

/** Fields whose values let their reader in somewhere. */
const SECRET_FIELD = /^(?:joinToken|token|password|privateKey|secretAccessKey)$/;

function objectionsToRights(type: ResourceType): string[] {
  if (type.rights === undefined) {
    return type.access === "hidden"
      ? []
      : ["does not say who reads and writes it: see resources/rights.ts"];
  }
  const { read, write, provider, hasSecretId } = rightsOf(type);
  const isSecret = type.display.sensitive || hasSecretId ||
    type.schema.fields.some(({ localName }) => SECRET_FIELD.test(localName));
  const isWrittenByProviders = provider !== undefined && provider.may !== "read";
  const faults = {
    "is written by a role below Operator": !satisfies(write, "Operator"),
    "is written by a role that cannot read it": !satisfies(write, read),
    "holds a secret, and is read by a role below Operator or by every provider":
      type.access !== "hidden" && isSecret &&
      (!satisfies(read, "Operator") || provider?.by === "all"),
    "is written by providers, but is not writable": isWrittenByProviders &&
      typeof type.access !== "object",
    "lets one provider write what is another's": isWrittenByProviders && provider.by === "all",
  };
  return Object.entries(faults).filter(([, isSo]) => isSo).map(([fault]) => fault);
}

/** Runs every check of this module. */
export function checkCatalogues(catalogues: Catalogues): Finding[] {
  return [
    ...findRepeatedNames(catalogues),
    ...findUnknownTypes(catalogues),
    ...findWriterFaults(catalogues),
    ...findReaderFaults(catalogues),
    ...findRightsFaults(catalogues),
  ];
}

/** Loads the types that the files import which these types name as their writers and readers. */
async function readImported(types: readonly ResourceType[]): Promise<Map<string, Set<unknown>>> {
  const files = types.flatMap((type) => {
    const access = writableAccess(type.access);
    const readers = access === undefined ? [] : readersOf(type, access);
    return [type.writer, ...readers.map(([, reader]) => reader)];
  }).filter(isFile);
  const imported = new Map(files.map((file) => [file, new Set<unknown>()]));
  for (const { from, to, kind } of await readEdges([...imported.keys()], ROOT)) {
    // The list of all types proves nothing about one of them.
    if (kind !== "value" || !to.startsWith("resources/") || to === TYPES_FILE) continue;
    const module = await import(pathToFileURL(join(ROOT, to)).href);
    for (const exported of Object.values(module).flat()) imported.get(from)?.add(exported);
  }
  return imported;
}

if (import.meta.main) {
  const findings = checkCatalogues({
    types: CATALOGUE,
    controllers: declareControllers(),
    imported: await readImported(CATALOGUE),
  });
  Deno.exit(reportFindings("check_catalogue", findings));
}
