// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Declares an operation of the Keeper's API. One declaration defines the REST route, the MCP tool,
 * their validation and their documentation.
 *
 * @module
 */

import * as z from "zod";
import type { Caller } from "../access/caller.ts";
import type { Grant } from "../access/grant.ts";
import type { PermissionName } from "../access/permission.ts";
import type { Tokens } from "../access/tokens.ts";
import type { Fleet } from "../fleet.ts";
import { problem } from "../problem.ts";
import type { Actor } from "../store/audit.ts";
import type { Database } from "../store/database.ts";

/** The context of one API request. */
export interface Call {
  readonly fleet: Fleet;
  readonly sql: Database;
  readonly tokens: Tokens;
  readonly caller: Caller;
  readonly actor: Actor;
  /** The caller has the permission in some scope. The operation must check that scope. */
  readonly grant: Grant;
  readonly signal: AbortSignal;
}

interface Declaration<Shape extends z.ZodRawShape> {
  readonly route: `${"GET" | "POST" | "PUT" | "PATCH" | "DELETE"} /${string}`;
  readonly right: PermissionName | null;
  /** The MCP tool name after `keeper.`. Defaults to the permission name. */
  readonly name?: string;
  readonly summary: string;
  /** The fields of the path, query and body together. */
  readonly input: Shape;
  /** The fields that are query parameters although the method has a body. */
  readonly query?: readonly string[];
  /** The fields that are also accepted in a second place. */
  readonly alsoIn?: Readonly<Record<string, "query" | "body">>;
  readonly status?: 201 | 202;
  /** The status is 202 instead of 200 while the reply has `async: true`. */
  readonly mayBePending?: true;
  /**
   * Fields outside this schema are removed from the reply. Without a schema, the reply has no body.
   */
  readonly reply?: z.ZodType<object>;
  run(call: Call, input: z.output<z.ZodObject<Shape>>): unknown;
}

export interface Operation extends
  Pick<
    Declaration<z.ZodRawShape>,
    "right" | "summary" | "reply" | "run" | "alsoIn" | "mayBePending"
  > {
  readonly name: string;
  readonly method: string;
  readonly path: string;
  readonly status: number;
  readonly input: z.ZodObject;
  placeOf(field: string): "path" | "query" | "body";
}

export function operation<Shape extends z.ZodRawShape>(declared: Declaration<Shape>): Operation {
  const [method = "", path = ""] = declared.route.split(" ");
  return {
    ...declared,
    method,
    path: `/v1${path}`,
    name: `keeper.${declared.name ?? declared.right}`,
    status: declared.status ?? (declared.reply ? 200 : 204),
    input: z.strictObject(declared.input),
    placeOf(field) {
      if (path.includes(`{${field}}`)) return "path";
      return ["GET", "DELETE"].includes(method) || declared.query?.includes(field)
        ? "query"
        : "body";
    },
  };
}

/** Returns the first row. A row outside the caller's scope is reported as not found. */
export function found<Row>([row]: readonly Row[], kind: string, name: string): NonNullable<Row> {
  if (row === undefined || row === null) {
    throw problem("not-found", `There is no ${kind} "${name}"`);
  }
  return row;
}

/** Returns the row of an `insert … on conflict do nothing returning`, or throws for a duplicate. */
export function inserted<Row>(
  [row]: readonly Row[],
  kind: "operator" | "role" | "service" | "provider" | "profile" | "cadence",
  name: string,
): Row {
  if (row === undefined) {
    throw problem(
      `${kind}-already-exists`,
      `The ${kind.replace("cadence", "schedule")} "${name}" exists already`,
    );
  }
  return row;
}
