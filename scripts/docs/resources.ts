// SPDX-License-Identifier: AGPL-3.0-or-later

/** Renders the resource reference from the catalogue and the comments of its types. @module */

import { type DescField, type DescMessage, ScalarType } from "@bufbuild/protobuf";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import { writableAccess } from "../../resources/access.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { permissionsOf } from "../../resources/permissions.ts";
import { keyOf } from "../../resources/yaml_read.ts";
import { isTest, listFiles, readFiles } from "../tree.ts";
import { anchor, code, commentText, page, prose, table } from "./markdown.ts";

const INTRODUCTION = `Every object in the API is a resource with \`metadata\` and a \`spec\`:

\`\`\`yaml
metadata:
  namespace: default
  type: MachineClasses.omni.sidero.dev
  id: arm
spec:
  matchlabels: ["omni.sidero.dev/arch = arm64"]
\`\`\`

Commands such as \`batuta ctl get\` accept the full type, its first part in singular or plural and in
any letter case, or a unique prefix. \`batuta ctl api-resources\` lists the types of a running server.
\`batuta ctl apply\` accepts enum values by name or by number; \`omnictl apply\` needs the number.
The roles below are the minimum roles; see [Roles](../access/users-and-sso.md#roles).`;

const DECLARATION =
  /(\/\*\*(?:(?!\*\/)[\s\S])*\*\/\n|(?: *\/\/.*\n)+)(?:export const \w+ =)?\s*defineResource\(\{\s*type: "([^"]+)"/g;

/** The comment above each declaration, by type name. */
function readDescriptions(): ReadonlyMap<string, string> {
  const files = listFiles().filter((file) => /^resources\/.*\.ts$/.test(file) && !isTest(file));
  return new Map(
    [...readFiles(files).values()].flatMap((source) =>
      Array.from(
        source.matchAll(DECLARATION),
        ([, comment = "", type = ""]) => [type, prose(commentText(comment))] as const,
      )
    ),
  );
}

function valueType(field: DescField): string {
  if (field.enum !== undefined) {
    return field.enum.values.map(({ name, number }) => `${code(name)} (${number})`).join(", ");
  }
  if (field.message !== undefined) {
    const { typeName, name } = field.message;
    return typeName.startsWith("google.protobuf.")
      ? `${name.toLowerCase()}: \`{seconds, nanos}\``
      : "object";
  }
  if (field.scalar === ScalarType.STRING) return "string";
  if (field.scalar === ScalarType.BYTES) return "bytes";
  return field.scalar === ScalarType.BOOL ? "boolean" : "number";
}

/** A member of a field policy: the policy of one field, or its `kind` or `reason`. */
function member(policy: unknown, name: string): unknown {
  return typeof policy === "object" && policy !== null ? Reflect.get(policy, name) : undefined;
}

function fieldRows(message: DescMessage, prefix: string, policies: unknown): string[][] {
  return message.fields.flatMap((field) => {
    const policy = member(policies, field.localName);
    const suffix = field.fieldKind === "list" ? "[]" : field.fieldKind === "map" ? ".KEY" : "";
    const path = `${prefix}${keyOf(field.name)}${suffix}`;
    const type = valueType(field);
    if (member(policy, "kind") === "refused") {
      return [[
        code(path),
        `${type}; refused: the field ${prose(String(member(policy, "reason")))}`,
      ]];
    }
    if (field.deprecated) return [[code(path), `${type}; deprecated`]];
    const hasFields = type === "object" && field.message !== undefined && field.message !== message;
    return hasFields ? fieldRows(field.message, `${path}.`, policy) : [[code(path), type]];
  });
}

function shortName({ type }: ResourceType): string {
  return type.slice(0, type.indexOf("."));
}

function renderWritable(type: ResourceType, description: string): string[] {
  const { read, write } = permissionsOf(type);
  const rows = fieldRows(type.schema, "", member(writableAccess(type.access)?.effect, "fields"));
  return [
    `### ${shortName(type)}`,
    description,
    `Type ${code(type.type)}, namespace ${code(type.namespace)}. Read: ${read}. Write: ${write}.`,
    rows.length > 0 ? table(["Spec field", "Type"], rows) : "The spec is empty.",
  ];
}

/** Renders `docs/reference/resources.md`. */
export function renderResources(): string {
  const descriptions = readDescriptions();
  const describe = ({ type }: ResourceType): string => descriptions.get(type) ?? "";
  const groups = Object.groupBy(CATALOGUE.toSorted((a, b) => a.type < b.type ? -1 : 1), (type) => {
    if (type.access === "hidden") return "hidden";
    if (type.writer === "nobody") return "empty";
    if (type.namespace === "talos-mirror") return "cached";
    return writableAccess(type.access) === undefined ? "readOnly" : "writable";
  });
  const { writable = [], readOnly = [], cached = [], empty = [], hidden = [] } = groups;
  const overview = (types: readonly ResourceType[]): string =>
    table(
      ["Type", "Namespace", "Role", "Description"],
      types.map((
        type,
      ) => [code(type.type), type.namespace, permissionsOf(type).read, describe(type)]),
    );
  const names = (types: readonly ResourceType[]): string =>
    types.map(({ type }) => `- ${code(type)}`).join("\n");
  return page("Resource reference", "resources/", [
    INTRODUCTION,
    "## Writable types",
    writable.map((type) => `[${shortName(type)}](#${anchor(shortName(type))})`).join(" ·\n"),
    ...writable.flatMap((type) => renderWritable(type, describe(type))),
    "## Read-only types",
    overview(readOnly),
    "## Types cached from machines",
    "The server copies these Talos resources from every machine. IDs are `MACHINE_UUID/ID`.",
    overview(cached),
    "## Types that are always empty",
    "Omni clients may request these types. Batuta does not create them.",
    names(empty),
    "## Types that the API does not serve",
    "These types contain secrets or internal state. No role can read or write them.",
    names(hidden),
  ]);
}
