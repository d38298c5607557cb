// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Encodes and decodes the agent's messages for standard input and output, as protobuf JSON with one
 * object per line.
 *
 * @module
 */

import {
  create,
  type DescMessage,
  fromJsonString,
  type JsonObject,
  type MessageInitShape,
  type MessageShape,
  toJson,
  toJsonString,
} from "@bufbuild/protobuf";
import { CodedError } from "../../../lib/base/errors.ts";
import { splitLines } from "../../../lib/base/lines.ts";
import { type SoulprintFacts, SoulprintFactsSchema } from "../../../proto/gen/soul/keeper_pb.ts";

/** The maximum line length: an 8 MiB message plus room for JSON escapes. */
const MAX_LINE_MIB = 32;

/** Encodes a message as one line, including the newline. */
export function formatLine<Schema extends DescMessage>(
  schema: Schema,
  message: MessageInitShape<Schema>,
): string {
  return `${toJsonString(schema, create(schema, message), { useProtoFieldName: true })}\n`;
}

/**
 * Decodes the messages of a stream. Unknown fields are rejected, because both sides run the same
 * version and a misspelled `dry_run` must not change a host.
 */
export async function* readMessages<Schema extends DescMessage>(
  schema: Schema,
  input: AsyncIterable<Uint8Array>,
): AsyncGenerator<MessageShape<Schema>> {
  let number = 0;
  for await (const line of readLines(input)) {
    number++;
    if (line.trim() !== "") yield parseLine(schema, line, number);
  }
}

function parseLine<Schema extends DescMessage>(
  schema: Schema,
  line: string,
  number: number,
): MessageShape<Schema> {
  try {
    return fromJsonString(schema, line);
  } catch (error) {
    // The library's errors quote values, which may be secrets, so only field names are reported.
    // deno-lint-ignore batuta/no-message-matching -- protobuf-es writes this text
    const place = /key "[\w-]+" is unknown|cannot decode (?:field|enum) [\w.]+/.exec(String(error))
      ?.[0];
    throw new CodedError(
      "invalidArgument",
      `Cannot read line ${number} of the agent's message stream: ${
        place ?? `it must be one ${schema.name} in JSON`
      }`,
    );
  }
}

/** Splits a stream into lines. The last one is empty if the stream ends with a line end. */
export async function* readLines(input: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  const tooLong = (): Error =>
    new CodedError(
      "resourceExhausted",
      `Cannot read a message of more than ${MAX_LINE_MIB} MiB: the task request or result is too large; download large files with core.url.fetched`,
    );
  const options = { maxLength: MAX_LINE_MIB * 2 ** 20, tooLong, rest: "always" } as const;
  for await (const lines of splitLines(input, options)) yield* lines;
}

/** Converts facts to the form of `soulprint.self`: all fields, snake case, sizes as numbers. */
export function factsToJson(facts: SoulprintFacts): JsonObject {
  const json = toJson(SoulprintFactsSchema, facts, {
    useProtoFieldName: true,
    alwaysEmitImplicit: true,
  }) as JsonObject;
  const memory = Object.entries(json.memory ?? {}).map(([name, size]) => [name, Number(size)]);
  return { ...json, memory: Object.fromEntries(memory) };
}
