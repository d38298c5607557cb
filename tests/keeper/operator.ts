// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Test clients for the three operator interfaces of a Keeper: REST, MCP (with the SDK client) and
 * `soulctl`.
 *
 * @module
 */

import assert from "node:assert/strict";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";
import { soulctlCommand } from "../../cli/soulctl/command.ts";
import { OPERATIONS } from "../../soulstack/keeper/operations/catalogue.ts";
import type { Stack } from "./harness.ts";
import { batutaCommand } from "../support/program.ts";

/** Untyped JSON. The tests' assertions check its structure. */
export type Reply = ReturnType<typeof JSON.parse>;

/**
 * Calls an API operation by its MCP tool name. An API error is thrown as "code: message errors".
 */
export type Ask = (name: string, fields?: Record<string, unknown>) => Promise<Reply>;

export async function request(url: string, token: string, init: RequestInit = {}) {
  const response = await fetch(url, {
    ...init,
    headers: { authorization: `Bearer ${token}`, ...init.headers },
  });
  return { status: response.status, headers: response.headers, text: await response.text() };
}

export function byRest(base: string, token: string): Ask {
  return async (name, fields = {}) => {
    const operation = OPERATIONS.find((each) => each.name === `keeper.${name}`);
    assert.ok(operation, name);
    const { query = [], body } = Object.groupBy(
      Object.entries(fields),
      ([field]) => operation.placeOf(field),
    );
    const path = operation.path.replace(
      /\{(\w+)\}/g,
      (_, field) => encodeURIComponent(String(fields[field])),
    );
    const { status, text } = await request(
      `${base}${path}?${new URLSearchParams(query as string[][])}`,
      token,
      { method: operation.method, body: body ? JSON.stringify(Object.fromEntries(body)) : null },
    );
    const reply = JSON.parse(text || "{}");
    if (status === (reply.async ? 202 : operation.status)) return reply;
    throw new Error(
      `${reply.type.split("/").at(-1)}: ${reply.detail} ${JSON.stringify(reply.errors)}`,
    );
  };
}

export async function byMcp(
  stack: Stack,
  base: string,
  token: string,
): Promise<Ask & { client: Client }> {
  const client = new Client({ name: "test", version: "1" });
  await client.connect(
    new StreamableHTTPClientTransport(new URL(`${base}/mcp`), {
      requestInit: { headers: { authorization: `Bearer ${token}` } },
    }) as Parameters<Client["connect"]>[0],
  );
  stack.defer(() => client.close());
  const ask: Ask = async (name, fields = {}) => {
    const { isError, structuredContent: reply }: Reply = await client.callTool({
      name: `keeper.${name}`,
      arguments: fields,
    });
    if (isError) throw new Error(`${reply.code}: ${reply.message} ${JSON.stringify(reply.errors)}`);
    return reply;
  };
  return Object.assign(ask, { client });
}

/** Returns one field of each item of a list reply. */
export async function column(list: Promise<Reply>, field: string): Promise<unknown[]> {
  return (await list).items.map((item: Reply) => item[field]);
}

/**
 * Runs `soulctl` in this process, which is much cheaper than `batuta`. Asserts its exit code, and
 * returns its stdout and stderr. Calls must not overlap.
 */
export async function soulctlIn(config: string, words: string[], expected = 0): Promise<string> {
  const [{ stdout }, { error }, [verb = "", ...rest]] = [Deno, console, words];
  const [{ writeSync }, end] = [stdout, rest.includes("--") ? rest.indexOf("--") : rest.length];
  let text = "";
  stdout.writeSync = (bytes) => (text += new TextDecoder().decode(bytes), bytes.length);
  console.error = (line) => text += `${line}\n`;
  try {
    await soulctlCommand().parseAsync([verb, ...rest.toSpliced(end, 0, "--config", config)], {
      from: "user",
    });
    assert.equal(Deno.exitCode, expected, `${words}: ${text}`);
    return text;
  } finally {
    [stdout.writeSync, console.error, Deno.exitCode] = [writeSync, error, 0];
  }
}

/**
 * Runs `batuta` in the stack's folder, asserts its exit code, and returns its stdout and stderr.
 */
export async function batuta(
  { folder }: Stack,
  words: string | string[],
  expected = 0,
  env: Readonly<Record<string, string>> = {},
): Promise<string> {
  const { code, stdout, stderr } = await batutaCommand({
    args: typeof words === "string" ? words.split(" ") : words,
    cwd: folder,
    stdin: "null",
    env: { SOULCTL_CONFIG: `${folder}/credentials.yaml`, ...env },
  }).output();
  const text = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes)).join("");
  assert.equal(code, expected, `${words} ended with ${code}: ${text}`);
  return text;
}
