// SPDX-License-Identifier: AGPL-3.0-or-later

/** Plain HTTP requests to the JSON API, for tests. @module */

import { match, ok } from "node:assert/strict";
import type { ApiError } from "../../client/gen/api.d.ts";
import { TextLineStream } from "./line_stream.ts";

/** A whole response. */
export interface Answer<T> {
  readonly status: number;
  readonly headers: Headers;
  readonly json: T & Partial<ApiError>;
}

/** A client that checks nothing before it sends. A string body is sent as it is. */
export function connectJson(endpoint: string, headers: Record<string, string> = {}, init = {}) {
  const open = (line: string, body?: unknown, more: Record<string, string> = {}) => {
    const [method = "", path = ""] = line.split(" ");
    return fetch(`${endpoint}/api/v1${path}`, {
      ...init,
      method,
      headers: {
        ...body !== undefined && { "content-type": "application/json" },
        ...headers,
        ...more,
      },
      body: body === undefined ? null : typeof body === "string" ? body : JSON.stringify(body),
    });
  };
  const send = async <T = object>(...args: Parameters<typeof open>): Promise<Answer<T>> => {
    const response = await open(...args);
    return { status: response.status, headers: response.headers, json: await response.json() };
  };
  return {
    send,
    /** Requires a status, and returns the body. */
    async expect<T = object>(status: number, ...args: Parameters<typeof open>) {
      const answer = await send<T>(...args);
      ok(answer.status === status, `${args[0]}: ${answer.status} ${JSON.stringify(answer.json)}`);
      return answer.json;
    },
    /** Requires an error with a status and a message. */
    async refuses(status: number, message: RegExp, ...args: Parameters<typeof open>) {
      const { error } = await this.expect(status, ...args);
      ok(error);
      match(error.message, message);
      return error;
    },
    /** The values of a stream, which is open when the promise resolves. */
    async stream<T>(...args: Parameters<typeof open>) {
      return linesOf<T & Partial<ApiError>>(await open(...args));
    },
  };
}

/** The values in the lines of a response. */
export async function* linesOf<T>({ body }: Response): AsyncGenerator<T, undefined> {
  ok(body);
  const lines = body.pipeThrough(new TextDecoderStream()).pipeThrough(new TextLineStream());
  for await (const line of lines) if (line !== "") yield JSON.parse(line);
}
