// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Generates the API documentation, as OpenAPI and as a Markdown table, from the schemas that
 * validate requests.
 *
 * @module
 */

import * as z from "zod";
import { VERSION } from "../../../lib/base/version.ts";
import { OPERATIONS } from "../operations/catalogue.ts";
import { TEXT } from "../operations/fields.ts";
import type { Operation } from "../operations/operation.ts";
import { PROBLEMS } from "../problem.ts";
import { EVENT_ROUTES } from "./events.ts";

const PROBLEM = z.object({
  type: z.enum(Object.keys(PROBLEMS).map((word) => `/problems/${word}`)),
  title: TEXT,
  status: z.int(),
  detail: TEXT,
  instance: TEXT,
  errors: z.array(z.object({
    path: TEXT,
    message: TEXT,
    input: z.object({ path: TEXT, rule: TEXT }).optional().describe(
      "The refused value of a run's input, such as $.users[1].name, and the rule that it violates.",
    ),
  })).optional(),
});
const REFUSED = { default: { $ref: "#/components/responses/Problem" } };

/**
 * Converts a schema to JSON Schema in input mode, so that responses also allow additional fields.
 */
export function jsonSchemaOf(schema: z.ZodType): z.core.JSONSchema.BaseSchema {
  const { $schema: _, ...rest } = z.toJSONSchema(schema, {
    io: "input",
    override({ jsonSchema }) {
      if (jsonSchema.format === "date-time") delete jsonSchema.pattern;
    },
  });
  return rest;
}

function contentOf(schema: z.ZodType, type = "application/json") {
  return { [type]: { schema: jsonSchemaOf(schema) } };
}

function describe(operation: Operation): object {
  const { name, summary, right, input, placeOf, alsoIn = {}, status, reply } = operation;
  const { required = [] } = jsonSchemaOf(input);
  const fields = Object.entries(input.shape);
  const body = fields.filter(([field]) => placeOf(field) === "body");
  const repeatedIn = (place: string) => fields.filter(([field]) => alsoIn[field] === place);
  return {
    operationId: name,
    summary,
    tags: [name.split(".")[1]],
    "x-right": right,
    parameters: [...fields.filter(([field]) => placeOf(field) !== "body"), ...repeatedIn("query")]
      .map(([field, schema]) => ({
        name: field,
        in: placeOf(field) === "path" ? "path" : "query",
        required: required.includes(field),
        schema: jsonSchemaOf(schema),
      })),
    requestBody: body.length === 0 ? undefined : {
      required: body.some(([field]) => required.includes(field)),
      content: contentOf(
        z.strictObject(
          Object.fromEntries([
            ...body,
            ...repeatedIn("body").map(([field, schema]) => [field, z.optional(schema)]),
          ]),
        ),
      ),
    },
    responses: {
      [status]: {
        description: status === 202 ? "Started" : "Done",
        content: reply && contentOf(reply),
      },
      ...operation.mayBePending &&
        { 202: { description: "Still running", content: reply && contentOf(reply) } },
      ...REFUSED,
    },
  };
}

export function describeOpenApi(): object {
  const paths: Record<string, Record<string, object>> = {};
  for (const each of OPERATIONS) {
    (paths[each.path] ??= {})[each.method.toLowerCase()] = describe(each);
  }
  for (const [path, right] of Object.entries(EVENT_ROUTES)) {
    paths[path] = {
      get: {
        operationId: `keeper.${right}.events`,
        summary: "Stream the events of a run (SSE), from its start or from Last-Event-ID",
        tags: ["run"],
        "x-right": right,
        parameters: [...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => ({
          name,
          in: "path",
          required: true,
          schema: jsonSchemaOf(TEXT),
        })),
        responses: {
          200: { description: "Events", content: contentOf(TEXT, "text/event-stream") },
          ...REFUSED,
        },
      },
    };
  }
  return {
    openapi: "3.1.0",
    info: { title: "Keeper", version: VERSION },
    security: [{ token: [] }],
    paths,
    components: {
      securitySchemes: { token: { type: "http", scheme: "bearer", bearerFormat: "JWT" } },
      responses: {
        Problem: {
          description: "Refused",
          content: contentOf(PROBLEM, "application/problem+json"),
        },
      },
    },
  };
}

/** Returns the API reference as Markdown. */
export function describeOperations(): string {
  const rows = OPERATIONS.map(({ method, path, summary, right, name, input, placeOf }) => {
    const { required } = jsonSchemaOf(input);
    const fields = Object.keys(input.shape).filter((field) => placeOf(field) !== "path").map((
      field,
    ) =>
      `\`${placeOf(field) === "query" ? "?" : ""}${field}${required?.includes(field) ? "*" : ""}\``
    );
    return `| \`${method} ${path}\` | ${summary} | ${fields.join(" ")} | ${
      right ?? (name.includes(".voyage.") ? "depends on `kind`" : "any token")
    } | ${name} |`;
  });
  return [
    "# The API of a Keeper",
    "",
    "Send `Authorization: Bearer TOKEN`. `/openapi.json` and `/openapi.yaml` have all schemas; the",
    "tools are at `/mcp`. A field with `*` is required, one with `?` is a query parameter.",
    "",
    "Only `/healthz`, `/readyz`, `/docs` and `/ui/` need no token. Errors are",
    "`application/problem+json`. A list has at most 1,000 items. A request has at most 1 MiB, and must",
    "arrive within a minute. Starting a run returns 202. Its `events` route streams until",
    "`apply.completed`, `apply.failed` or `apply.cancelled`, and `Last-Event-ID` resumes it.",
    "",
    "Clients of the original Soul Stack's documented API find its fields next to ours, such as `refs`",
    "beside `items`. These replies differ: `/me/permissions` lists strings, `/modules` has one entry",
    "for each state with `params` as a map, changing a role returns 200 instead of 204, and",
    "`ssh_target` has only the fields that were set. `/operators` includes revoked operators unless",
    "`revoked=false`. Batch jobs and schedules do not take `notify`, `target.where` or",
    "`inter_unit_interval_ms`.",
    "",
    "| route | summary | fields | permission | MCP tool |",
    "|---|---|---|---|---|",
    ...rows,
    ...Object.entries(EVENT_ROUTES).map(([path, right]) =>
      `| \`GET ${path}\` | Follow a run as server-sent events | | ${right} | |`
    ),
    "",
  ].join("\n");
}
