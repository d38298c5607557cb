// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lists what a Talos release has and Batuta lacks. It reads a checkout of Talos, and needs no Go.
 * The exit code is 1 if it finds anything.
 *
 * Usage: `deno task talos:gaps TALOS_FOLDER`
 *
 * @module
 */

import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { MACHINE_KINDS } from "../lab/resources/kinds.ts";
import { LAST_KNOWN_MINOR } from "../resources/talos/minors.ts";
import { ALLOWED_METHODS, REFUSED } from "../server/proxy/talos/methods.ts";
import { hasSecrets } from "../talos/config/redact.ts";
import { ENUMERATIONS } from "../talos/config/schema/enumerations.ts";
import { type ConfigType, documentType, MAIN_KIND } from "../talos/config/schema/schema.ts";
import { DOCUMENT_CHECKS, KINDS_WITHOUT_RULES } from "../talos/config/validate/rules.ts";

/** The parts of JSON Schema that Talos's schema uses. */
interface Schema {
  readonly $defs?: Readonly<Record<string, Schema>>;
  readonly $ref?: string;
  readonly oneOf?: readonly Schema[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly patternProperties?: Readonly<Record<string, Schema>>;
  readonly items?: Schema;
  readonly enum?: readonly unknown[];
}

/** A kind of document in Talos's source. */
interface Kind {
  readonly kind: string;
  /** Such as `block.VolumeConfigV1Alpha1`. */
  readonly goType: string;
}

const MACHINERY = "pkg/machinery";
const JSON_SCHEMA = `${MACHINERY}/config/schemas/config.schema.json`;

/** Talos serves these on other ports than that of its API, or as their client. */
const OTHER_SERVICES = /^\/(?:securityapi|signerapi)\./;

/** The JSON schema misnames this kind. */
const MISNAMED: Readonly<Record<string, string>> = { KubeSpanEndpoints: "KubeSpanEndpointsConfig" };

/** The texts of the files with an ending below a folder, without tests. */
function readSources(folder: string, ending: string): string[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(ending) && !file.endsWith("_test.go")).sort()
    .map((file) => Deno.readTextFileSync(join(folder, file)));
}

function capturesOf(texts: readonly string[], pattern: RegExp): string[] {
  return texts.flatMap((text) => [...text.matchAll(pattern)].map(([, found = ""]) => found));
}

function nameOf({ $ref = "" }: Schema): string {
  return $ref.replace("#/$defs/", "");
}

function listKinds(root: Schema): Kind[] {
  return (root.oneOf ?? []).map(nameOf).map((goType) => {
    const kind = String(root.$defs?.[goType]?.properties?.kind?.enum?.[0] ?? MAIN_KIND);
    return { goType, kind: MISNAMED[kind] ?? kind };
  });
}

function findFields(root: Schema, given: Schema, type: ConfigType, path: string): string[] {
  const schema = root.$defs?.[nameOf(given)] ?? given;
  if (schema.oneOf) return schema.oneOf.flatMap((each) => findFields(root, each, type, path));
  if (type.form === "list") return findFields(root, schema.items ?? {}, type.item, path);
  if (type.form === "map") {
    return Object.values(schema.patternProperties ?? {})
      .flatMap((each) => findFields(root, each, type.value, path));
  }
  if (type.form !== "struct") return [];
  return Object.entries(schema.properties ?? {}).flatMap(([name, inner]) => {
    const field = type.struct.fields.get(name);
    return field ? findFields(root, inner, field.type, `${path}.${name}`) : `${path}.${name}`;
  });
}

/** The values of each enumeration, from the tables that the generator `enumer` writes. */
function readEnumerations(sources: readonly string[]): string[][] {
  return sources.flatMap((text) => {
    const joined = new Map(
      text.matchAll(/(_\w+Name(?:_\d+)?) += "([^"]*)"/g).map(([, name, all = ""]) => [name, all]),
    );
    return capturesOf([text], /^var _\w+Names = \[\]string\{([^}]*)\}/gm).map((list) =>
      [...list.matchAll(/(\w+)\[(\d+):(\d+)\]/g)].map(([, name, from, to]) =>
        joined.get(name)?.slice(Number(from), Number(to)) ?? ""
      )
    );
  });
}

/** Ours have other names, so each is compared with the smallest of Talos's that has all its values. */
function findValues(sources: readonly string[]): string[] {
  const theirs = readEnumerations(sources).sort((a, b) => a.length - b.length);
  return Object.entries(ENUMERATIONS).flatMap(([name, ours]) => {
    const same = theirs.find((values) => ours.every((each) => !each || values.includes(each)));
    return same?.filter((value) => !ours.includes(value)).map((value) => `${name}: ${value}`) ?? [];
  });
}

/** The Go types that have a method, as `package.Type`. */
function typesWith(sources: readonly string[], method: string): Set<string> {
  const pattern = new RegExp(`^func \\(\\w+ \\*?(\\w+)\\) ${method}\\(`, "gm");
  return new Set(sources.flatMap((text) => {
    const [owner] = capturesOf([text], /^package (\w+)/gm);
    return capturesOf([text], pattern).map((type) => `${owner}.${type}`);
  }));
}

function findMethods(protos: readonly string[]): string[] {
  const known = new Set([...ALLOWED_METHODS.map(({ path }) => path), ...REFUSED.keys()]);
  return protos.flatMap((text) => {
    const [owner] = capturesOf([text], /^package ([\w.]+);/gm);
    return [...text.matchAll(/^service (\w+) \{([^]*?)^\}/gm)].flatMap(([, service, body = ""]) =>
      capturesOf([body], /^\s*rpc (\w+)/gm).map((name) => `/${owner}.${service}/${name}`)
    );
  }).filter((path) => !known.has(path) && !OTHER_SERVICES.test(path));
}

/** The switches of the version contract that are on only after the last known minor version. */
function findDefaults(contract: string): string[] {
  const functions = contract.matchAll(/^func \(contract \*VersionContract\) (\w+)([^]*?)^\}/gm);
  return [...functions].flatMap(([, name, body = ""]) => {
    const after = Math.max(...capturesOf([body], /Greater\(TalosVersion1_(\d+)\)/g).map(Number));
    return after >= LAST_KNOWN_MINOR ? `${name}, from 1.${after + 1} on` : [];
  });
}

/** What the Talos in a folder has and Batuta lacks, by the place where it belongs. */
export function findGaps(talos: string): Record<string, string[]> {
  const root: Schema = JSON.parse(Deno.readTextFileSync(join(talos, JSON_SCHEMA)));
  const kinds = listKinds(root);
  const sources = readSources(join(talos, MACHINERY), ".go");
  const lacking = (method: string, isPorted: (kind: string) => boolean): string[] => {
    const types = typesWith(sources, method);
    return kinds.filter(({ kind, goType }) => types.has(goType) && !isPorted(kind))
      .map(({ kind }) => kind);
  };
  const contract = Deno.readTextFileSync(join(talos, MACHINERY, "config/contract.go"));
  // A release may prepare the switches of the next one.
  const isLater = contract.includes(`TalosVersion1_${LAST_KNOWN_MINOR + 1} `);
  return {
    "Documents (talos/config/schema/)": kinds.map(({ kind }) => kind)
      .filter((kind) => documentType(kind) === undefined),
    "Fields (talos/config/schema/)": kinds.flatMap(({ kind, goType }) => {
      const struct = documentType(kind);
      if (struct === undefined) return [];
      return findFields(root, { $ref: goType }, { form: "struct", struct, isPointer: false }, kind);
    }),
    "Values (talos/config/schema/enumerations.ts)": findValues(sources),
    "Kinds with secrets (talos/config/redact.ts)": lacking("Redact", hasSecrets),
    "Kinds with validation (talos/config/validate/)": lacking(
      "Validate",
      (kind) =>
        kind === MAIN_KIND || Object.hasOwn(DOCUMENT_CHECKS, kind) ||
        KINDS_WITHOUT_RULES.includes(kind),
    ),
    "Defaults (talos/config/generate/)": isLater ? findDefaults(contract) : [],
    "API methods (server/proxy/talos/methods.ts)": findMethods(
      readSources(join(talos, "api"), ".proto"),
    ),
    "Resources (lab/resources/kinds.ts)": capturesOf(sources, /Type += resource\.Type\("(.+)"\)/g)
      .filter((type) => !MACHINE_KINDS.has(type)),
  };
}

if (import.meta.main) {
  const [talos = ""] = Deno.args;
  if (!existsSync(join(talos, JSON_SCHEMA))) {
    console.error(`"${talos}" is no checkout of Talos; run "deno task talos:gaps TALOS_FOLDER"`);
    Deno.exit(2);
  }
  const gaps = Object.entries(findGaps(talos)).filter(([, items]) => items.length > 0);
  for (const [title, items] of gaps) console.log([title, ...items].join("\n  "));
  if (gaps.length === 0) console.log("Batuta lacks nothing that this task can see.");
  else Deno.exitCode = 1;
}
