// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lists the documented interface and the form of stored data, one fact a line: commands, options,
 * configuration keys, routes, resource types, protobuf fields and Soul Stack modules.
 * `check_released.ts` compares the list with that of the last release.
 *
 * @module
 */

import type { DescEnum, DescFile, DescMessage } from "@bufbuild/protobuf";
import type { Command } from "commander";
import { join } from "node:path";
import { CATALOGUE } from "../resources/catalogue.ts";
import { DOCUMENT } from "../server/config/document.ts";
import { CHANGES_ROUTE } from "../server/json_api/changes.ts";
import { createOpenApiRoute } from "../server/json_api/openapi.ts";
import { OPERATION_ROUTES } from "../server/json_api/operation_routes.ts";
import { RESOURCE_ROUTES } from "../server/json_api/resource_routes.ts";
import { createRpcRoute } from "../server/json_api/rpc_routes.ts";
import { MODULE_STATES } from "../soulstack/destiny/modules/catalogue.ts";
import { describeOpenApi } from "../soulstack/keeper/api/description.ts";
import { KEEPER_DOCUMENT } from "../soulstack/keeper/config/config.ts";
import { SOUL_DOCUMENT } from "../soulstack/soul/daemon/config.ts";
import { loadProgram } from "./docs/cli.ts";
import { isTest, listFiles, readFiles, ROOT } from "./tree.ts";

/** The commands that the help lists. An option may move to a parent, so each lists those too. */
export function listCommands(command: Command, parent = ""): string[] {
  const name = `${parent} ${command.name()}`;
  const options = [];
  for (let each: Command | null = command; each !== null; each = each.parent) {
    options.push(...each.options);
  }
  const flags = options.flatMap(({ short, long, required, optional }) =>
    [short, long].flatMap((flag) =>
      flag === undefined
        ? []
        : [...required ? [] : [flag], ...required || optional ? [`${flag}=`] : []]
    )
  );
  const listed = command.createHelp().visibleCommands(command);
  return [
    `command${name}`,
    ...flags.map((flag) => `command${name} ${flag}`),
    ...command.commands.filter((child) => listed.includes(child))
      .flatMap((child) => listCommands(child, name)),
  ];
}

function listTypes(types: readonly (DescMessage | DescEnum)[]): string[] {
  return types.flatMap((type) =>
    type.kind === "enum"
      ? type.values.map(({ name, number }) => `enum ${type.typeName} ${name}=${number}`)
      : [
        ...type.fields.map(({ name, number, proto: { label, type: kind, typeName } }) =>
          `message ${type.typeName} ${name}=${number}:${label}:${typeName || kind}`
        ),
        ...listTypes([...type.nestedMessages, ...type.nestedEnums]),
      ]
  );
}

/** Talos and etcd define their own messages, which follow their releases. */
async function listProtobuf(files: readonly string[]): Promise<string[]> {
  const modules = await Promise.all(
    files.filter((file) => /^proto\/gen\/(?!talos|etcd).*_pb\.ts$/.test(file))
      .map((file): Promise<object> => import(join(ROOT, file))),
  );
  return modules.flatMap(Object.values).filter((value): value is DescFile => value?.kind === "file")
    .flatMap(({ messages, enums, services }) => [
      ...listTypes([...messages, ...enums]),
      ...services.flatMap(({ typeName, methods }) =>
        methods.map(({ name, methodKind, input, output }) =>
          `service ${typeName} ${name}:${methodKind}:${input.typeName}:${output.typeName}`
        )
      ),
    ]);
}

/** The server's HTTP routes are keys of route tables, or constants, in these folders. */
function listServerRoutes(files: readonly string[]): string[] {
  const sources = files.filter((file) =>
    /^(?:access|server)\/.*\.ts$/.test(file) && !isTest(file) && !file.includes("/testing")
  );
  const route = /"(\/[\w./-]*)": |const \w*(?:PATH|CALLBACK|METADATA|FILES) = "(\/[\w./-]+)"/g;
  return [...readFiles(sources, ROOT).values()].flatMap((text) =>
    [...text.matchAll(route)].map(([, key, constant]) => `route server ${key ?? constant}`)
  );
}

function listJsonRoutes(): string[] {
  const routes = [
    ...OPERATION_ROUTES,
    CHANGES_ROUTE,
    ...RESOURCE_ROUTES,
    createRpcRoute(new Map()),
  ];
  return [...routes, createOpenApiRoute(routes)].flatMap(({ method, path, query }) =>
    ["", ...query.map((name) => `?${name}`)].map((end) => `route json ${method}:${path}${end}`)
  );
}

function listKeeperRoutes(): string[] {
  const { paths } = describeOpenApi() as { paths: Record<string, object> };
  return Object.entries(paths).flatMap(([path, methods]) =>
    Object.keys(methods).map((method) => `route keeper ${method.toUpperCase()}:${path}`)
  );
}

/** All facts of this checkout. The last word of a fact belongs to the words before it. */
export async function listInterface(): Promise<string[]> {
  const files = listFiles(ROOT);
  const schemas = { server: DOCUMENT, keeper: KEEPER_DOCUMENT, soul: SOUL_DOCUMENT };
  return [
    ...listCommands(await loadProgram()),
    ...Object.entries(schemas).flatMap(([name, schema]) =>
      schema.describe("").map(({ path }) => `configuration ${name} ${path}`)
    ),
    ...listServerRoutes(files),
    ...listJsonRoutes(),
    ...listKeeperRoutes(),
    ...CATALOGUE.map(({ namespace, type }) => `resource ${namespace} ${type}`),
    ...CATALOGUE.filter(({ access }) => access !== "hidden")
      .map(({ type, schema }) => `spec ${type} ${schema.typeName}`),
    ...await listProtobuf(files),
    ...[...MODULE_STATES].flatMap(([name, { params }]) =>
      Object.keys(params).map((param) => `module ${name} ${param}`)
    ),
  ];
}
