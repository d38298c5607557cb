// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks that the catalogues of resource types and controllers agree.
 *
 * - Names are unique, and every input and output of a controller is a catalogued type.
 * - The writer that a type declares matches the controllers' outputs and the type's API access.
 * - Every field that clients may write names the controller or file that reads it, or the reason
 * why it is refused. That reader really has the type as an input or an import.
 * - Every type that the API serves declares its permissions, and none shows a secret to Readers.
 *
 * @module
 */

import type { DescMessage } from "@bufbuild/protobuf";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { ResourceType } from "../lib/cosi/resource.ts";
import { type WritableAccess, writableAccess } from "../resources/access.ts";
import { CATALOGUE } from "../resources/catalogue.ts";
import { type AnyFieldPolicies, isLeafPolicy } from "../resources/field_policy.ts";
import { satisfies } from "../resources/auth/roles.ts";
import { permissionsOf } from "../resources/permissions.ts";
import { readEdges } from "./module_graph.ts";
import { declareControllers } from "./declared_controllers.ts";
import { type Finding, reportFindings, ROOT } from "./tree.ts";

/** The parts of a controller's declaration that this check reads. */
export interface ControllerOutline {
  readonly name: string;
  readonly primary?: ResourceType;
  readonly mapped: readonly { readonly type: ResourceType }[];
  readonly output: { readonly type: ResourceType };
}

/** The inputs of the check. */
export interface Catalogues {
  readonly types: readonly ResourceType[];
  readonly controllers: readonly ControllerOutline[];
  /** By path, the resource types imported by each file that is named as a writer or reader. */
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
    writerErrors(type, catalogues).map((objection) => ({
      file: TYPES_FILE,
      message: `"${type.type}" has the writer "${type.writer}", but ${objection}`,
    }))
  );
}

function writerErrors(type: ResourceType, { controllers, imported }: Catalogues): string[] {
  const { writer, access } = type;
  const isShared = writer === "clientsAndController";
  const objections: string[] = [];
  const names = controllers.filter(({ output }) => output.type === type).map(({ name }) => name);
  if (names.length !== (isShared || writer === "controller" ? 1 : 0)) {
    objections.push(`it is the output of ${names.join(" and ") || "no controller"}`);
  }
  const isWritable = writableAccess(access) !== undefined;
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

/** Finds writable fields whose declared reader does not read the type. */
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
      report(`"${type.type}" is writable, but declares no field policy`);
      continue;
    }
    for (const [path, reader] of readersOf(type, access)) {
      if (inputs.get(reader)?.has(type)) continue;
      report(`"${reader}" does not read "${type.type}", but is declared as the reader of ${path}`);
    }
  }
  return findings;
}

/** The readers that a type declares, each with the field that it reads. */
function readersOf(
  type: ResourceType,
  { effect }: WritableAccess<DescMessage>,
): [string, string][] {
  if (effect === undefined || "kind" in effect) return [];
  const { reader, fields } = effect;
  return [["the resource", reader.reader], ...readersInside("spec", type.schema, fields)];
}

function readersInside(
  path: string,
  { fields }: DescMessage,
  policies: AnyFieldPolicies,
): [string, string][] {
  return fields.flatMap((field): [string, string][] => {
    const name = `${path}.${field.localName}`;
    const policy = policies[field.localName];
    if (policy === undefined) return [[name, "nobody"]];
    if (isLeafPolicy(policy)) return policy.kind === "read" ? [[name, policy.reader]] : [];
    return field.message === undefined ? [] : readersInside(name, field.message, policy);
  });
}

/** Finds types with missing or contradictory permissions. */
export function findPermissionFaults({ types }: Pick<Catalogues, "types">): Finding[] {
  return types.flatMap((type) =>
    permissionErrors(type).map((objection) => ({
      file: TYPES_FILE,
      message: `"${type.type}" ${objection}`,
    }))
  );
}

/** Fields that contain credentials. */
const SECRET_FIELD = /^(?:joinToken|token|password|privateKey|secretAccessKey)$/;

function permissionErrors(type: ResourceType): string[] {
  if (type.permissions === undefined) {
    return type.access === "hidden"
      ? []
      : ["does not say who reads and writes it: see resources/permissions.ts"];
  }
  const { read, write, provider, hasSecretId } = permissionsOf(type);
  const isSecret = type.display.sensitive || hasSecretId ||
    type.schema.fields.some(({ localName }) => SECRET_FIELD.test(localName));
  const isWrittenByProviders = provider !== undefined && provider.may !== "read";
  const faults = {
    "is written by a role below Operator": !satisfies(write, "Operator"),
    "is written by a role that cannot read it": !satisfies(write, read),
    "holds a secret, and is read by a role below Operator or by every provider":
      type.access !== "hidden" && type.writer !== "nobody" && isSecret &&
      (!satisfies(read, "Operator") || provider?.by === "all"),
    "is written by providers, but is not writable": isWrittenByProviders &&
      typeof type.access !== "object",
    "lets one provider write the resources of another provider": isWrittenByProviders &&
      provider.by === "all",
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
    ...findPermissionFaults(catalogues),
  ];
}

/** Loads the resource types imported by the files that are named as writers or readers. */
async function readImported(types: readonly ResourceType[]): Promise<Map<string, Set<unknown>>> {
  const files = types.flatMap((type) => {
    const access = writableAccess(type.access);
    const readers = access === undefined ? [] : readersOf(type, access);
    return [type.writer, ...readers.map(([, reader]) => reader)];
  }).filter(isFile);
  const imported = new Map(files.map((file) => [file, new Set<unknown>()]));
  for (const { from, to, kind } of await readEdges([...imported.keys()], ROOT)) {
    // Importing the catalogue of all types does not show that a file uses a particular one.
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
