// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Exposes the API operations as Model Context Protocol (MCP) tools. The endpoint is stateless, so
 * any Keeper instance can handle any message.
 *
 * @module
 */

import { Server } from "@modelcontextprotocol/sdk/server/index.js";
import { WebStandardStreamableHTTPServerTransport } from "@modelcontextprotocol/sdk/server/webStandardStreamableHttp.js";
import {
  type CallToolRequest,
  CallToolRequestSchema,
  ErrorCode,
  ListToolsRequestSchema,
  McpError,
} from "@modelcontextprotocol/sdk/types.js";
import { VERSION } from "../../../lib/base/version.ts";
import { findScope } from "../access/permission.ts";
import { OPERATIONS } from "../operations/catalogue.ts";
import { jsonSchemaOf } from "./description.ts";
import { type AuthenticatedCall, perform } from "./perform.ts";
import { toApiError } from "./api_error.ts";
import { readBody } from "./request.ts";

const INSTRUCTIONS =
  "A reply with _apply_id means that a run has started, not that it succeeded: follow it with keeper.run.get or keeper.push.get. Follow a voyage_id with keeper.voyage.get.";

function resultOf(value: object, isError: boolean) {
  return {
    content: [{ type: "text" as const, text: JSON.stringify(value) }],
    structuredContent: { ...value },
    isError,
  };
}

async function callTool(admitted: AuthenticatedCall, { params }: CallToolRequest) {
  const operation = OPERATIONS.find(({ name }) => name === params.name);
  if (operation === undefined) {
    throw new McpError(ErrorCode.InvalidParams, `There is no tool "${params.name}"`);
  }
  try {
    const reply = await perform(operation, admitted, params.arguments ?? {}) ?? {};
    return resultOf(
      operation.status === 202 && "apply_id" in reply
        ? { ...reply, _apply_id: reply.apply_id }
        : reply,
      false,
    );
  } catch (error) {
    return resultOf(await toApiError(error, admitted.fleet), true);
  }
}

export async function answerMcp(admitted: AuthenticatedCall, request: Request): Promise<Response> {
  const server = new Server({ name: "keeper", version: VERSION }, {
    capabilities: { tools: {} },
    instructions: INSTRUCTIONS,
  });
  server.setRequestHandler(ListToolsRequestSchema, () => ({
    tools: OPERATIONS.filter(({ right }) =>
      right === null || findScope(admitted.caller.permissions, right)
    ).map(({ name, summary, input, method }) => ({
      name,
      description: summary,
      inputSchema: jsonSchemaOf(input),
      annotations: { readOnlyHint: method === "GET" },
    })),
  }));
  server.setRequestHandler(
    CallToolRequestSchema,
    (call: CallToolRequest) => callTool(admitted, call),
  );
  const transport = new WebStandardStreamableHTTPServerTransport({ enableJsonResponse: true });
  await server.connect(transport);
  try {
    return await transport.handleRequest(request, { parsedBody: await readBody(request) });
  } finally {
    await server.close();
  }
}
