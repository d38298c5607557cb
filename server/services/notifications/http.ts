// SPDX-License-Identifier: AGPL-3.0-or-later

/** Posts JSON to a target, without following redirects. @module */

import { Buffer } from "node:buffer";
import { unescape } from "node:querystring";
import { CodedError } from "../../../lib/base/errors.ts";
import { createHttpClient, fetchStream } from "../../../lib/base/http_client.ts";
import { VERSION } from "../../../lib/base/version.ts";

/** A request to a target. */
export interface JsonRequest {
  /** A user and password in the URL are sent with basic authentication. */
  readonly url: URL;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body: string;
}

const MAX_ANSWER_BYTES = 4_096;
/** The statuses with which a server refuses one body, and may accept another. */
const REJECTIONS = [400, 413, 422];

/** Sends the request, and throws unless the status is 2xx. */
export async function post(request: JsonRequest, ca: string, signal: AbortSignal): Promise<void> {
  using client = createHttpClient(ca);
  const url = new URL(request.url);
  const user = url.username && `${unescape(url.username)}:${unescape(url.password)}`;
  url.username = url.password = "";
  const response = await fetchStream(url, {
    method: "POST",
    headers: {
      "content-type": "application/json",
      "user-agent": `batuta/${VERSION}`,
      ...user && { authorization: `Basic ${Buffer.from(user).toString("base64")}` },
      ...request.headers,
    },
    body: request.body,
    isUrlSecret: true,
    client,
    signal,
  });
  await checkStatus(response);
}

async function checkStatus(response: Response): Promise<void> {
  const { ok, status, headers, body } = response;
  if (ok) return await body?.cancel();
  const answer = await readAnswer(response);
  const cause = status >= 300 && status < 400
    ? "redirects are not followed; give the target its final URL"
    : causeOf(answer);
  throw new CodedError("unavailable", `HTTP ${status}${cause && `: ${cause}`}`, {
    details: {
      isRejected: REJECTIONS.includes(status),
      retryAfterMs: 1000 * Number(headers.get("retry-after")),
    },
  });
}

async function readAnswer({ body }: Response): Promise<string> {
  let bytes = Buffer.alloc(0);
  for await (const chunk of body ?? []) {
    bytes = Buffer.concat([bytes, chunk.subarray(0, MAX_ANSWER_BYTES)]);
    if (bytes.length >= MAX_ANSWER_BYTES) break;
  }
  return bytes.toString();
}

/**
 * Slack's error code, or the description that Telegram and Mattermost send. Other answers are not
 * shown, because error pages repeat the request.
 */
function causeOf(answer: string): string {
  if (/^[a-z_]{1,60}$/.test(answer)) return answer;
  try {
    const { description, message, id } = JSON.parse(answer);
    const text = description ?? (typeof id === "string" ? message : undefined);
    return typeof text === "string" ? text : "";
  } catch {
    return "";
  }
}
