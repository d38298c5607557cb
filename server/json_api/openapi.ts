// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds the OpenAPI document from the routes. @module */

import { VERSION } from "../../lib/base/version.ts";
import { errorSchema } from "./errors.ts";
import { PARAMETERS } from "./query.ts";
import { BASE_PATH, type Operation, type Route } from "./route.ts";
import { Schemas, TEXT } from "./schemas.ts";

const CONTEXT = {
  name: "Context",
  in: "header",
  description: "The cluster, for a method whose request does not name it.",
  schema: TEXT,
};

const DESCRIPTION = "A stream has one JSON value in each line, and empty lines as heartbeats. " +
  "The schema of application/x-ndjson describes one line.";

/** Creates the route that serves the document of the other routes. It needs no authentication. */
export function createOpenApiRoute(routes: readonly Route[]): Route {
  let text: string | undefined;
  return {
    method: "GET",
    path: "/openapi.json",
    query: [],
    run: () => ({ text: text ??= JSON.stringify(documentOf(routes)) }),
    describe: () => [],
  };
}

function documentOf(routes: readonly Route[]): object {
  const schemas = new Schemas();
  const paths: Record<string, Record<string, object>> = {};
  for (const route of routes) {
    for (const operation of route.describe(schemas)) {
      const methods = paths[BASE_PATH + (operation.path ?? route.path)] ??= {};
      methods[route.method.toLowerCase()] = operationOf(route, operation, schemas);
    }
  }
  const content = { "application/json": { schema: errorSchema(schemas) } };
  const parameters = Object.entries(PARAMETERS).map(([name, { description, ...schema }]) =>
    [name, { name, in: "query", description, schema }] as const
  );
  return {
    openapi: "3.1.0",
    info: { title: "Batuta", version: VERSION, description: DESCRIPTION },
    security: [{ token: [] }],
    paths,
    components: {
      securitySchemes: { token: { type: "http", scheme: "bearer" } },
      parameters: { ...Object.fromEntries(parameters), context: CONTEXT },
      responses: { Error: { description: "A refusal or a failure", content } },
      schemas: Object.fromEntries(schemas.named),
    },
  };
}

function operationOf(route: Route, operation: Operation, schemas: Schemas): object {
  const { path = route.path, query = route.query, body, reply, line } = operation;
  const content = {
    ...reply && { "application/json": { schema: reply } },
    ...line && { "application/x-ndjson": { schema: { anyOf: [line, errorSchema(schemas)] } } },
  };
  return {
    operationId: operation.id,
    tags: [operation.tag],
    summary: operation.summary,
    ...operation.isAnonymous && { security: [] },
    parameters: [
      ...[...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => ({
        name,
        in: "path",
        required: true,
        schema: { ...TEXT, minLength: 1 },
      })),
      ...[...query, ...operation.hasContext ? ["context"] : []]
        .map((name) => ({ $ref: `#/components/parameters/${name}` })),
    ],
    ...body && {
      requestBody: {
        required: route.method !== "POST",
        content: { "application/json": { schema: body } },
      },
    },
    responses: {
      200: { description: "Success", content },
      ...operation.mayCreate && { 201: { description: "Created", content } },
      default: { $ref: "#/components/responses/Error" },
    },
  };
}
