// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Forwards one authorized HTTP request to an upstream server, and its response back to the client.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { CodedError } from "../../../lib/base/errors.ts";
import {
  findField,
  hasToken,
  parseReplyHead,
  readHead,
  type RequestHead,
} from "../../../lib/rpc/http1/head.ts";
import type { Peer } from "./peer.ts";

/** Applications behind `kubectl proxy` paths send large cookies and policies. */
export const MAX_REPLY_HEAD_BYTES = 256 * 1024;

const NOTHING = new Uint8Array();

/** The protocol in a request's Upgrade header, if Kubernetes supports it. */
export function upgradeOf({ fields }: Pick<RequestHead, "fields">): string | undefined {
  const protocol = findField(fields, "upgrade") ?? "";
  const isKnown = /^(?:websocket|spdy\/3\.1)$/i.test(protocol);
  return isKnown && hasToken(fields, "connection", "upgrade") ? protocol : undefined;
}

/** The kind of server behind a proxy. */
export interface Backend {
  /** The name used in error messages. */
  readonly name: string;
  /** Rewrites the response headers before they are parsed and forwarded. */
  readonly rewrite?: (head: string) => string;
}

/**
 * Forwards the request and the response, and returns whether both connections can be reused. Throws
 * `unavailable` if no response started; in that case nothing was sent to the client.
 *
 * @param forwarded The serialized request line and headers for the upstream server.
 */
export async function exchange(
  client: Peer,
  server: Peer,
  request: RequestHead,
  forwarded: Uint8Array,
  backend: Backend,
): Promise<boolean> {
  let isOver = false;
  let isSent = false;
  // Send while reading the response, because a server may reject a body without reading it.
  const sending = server.pass(forwarded, client, request.framing).then(async () => {
    isSent = true;
    // A watch may be idle for hours, so only the client connection shows that the client left.
    if (!await client.hasMore() && !isOver) server.stream.close();
  }, () => server.stream.close());
  const { head, reply } = await readReply(server, request, backend);
  try {
    if (reply.status !== 101) {
      await client.pass(head, server, reply.framing);
      // After a failed protocol upgrade, the API server's backend may still use the connection.
      return isSent && reply.keepAlive && upgradeOf(request) === undefined;
    }
    await Promise.race([
      client.pass(head, server, "close"),
      // A server that has closed takes no more input, but its last output may still be on the way.
      sending.then(() => isOver ? undefined : server.pass(NOTHING, client, "close"))
        .catch(() => client.discard()),
    ]);
    return false;
  } catch {
    // After the response has started, closing the connection is the only way to report an error.
    return false;
  } finally {
    isOver = true;
  }
}

async function readReply(server: Peer, request: RequestHead, { name, rewrite = String }: Backend) {
  let cause: unknown;
  try {
    while (await server.hasMore()) {
      const text = rewrite(await readHead(server.reader, MAX_REPLY_HEAD_BYTES) ?? "");
      const reply = parseReplyHead(text, request.method);
      if (reply.status === 101 && upgradeOf(request) === undefined) break;
      if (reply.status >= 200 || reply.status === 101) {
        return { reply, head: Buffer.from(`${text}\r\n\r\n`, "latin1") };
      }
    }
  } catch (error) {
    cause = error;
  }
  throw new CodedError(
    "unavailable",
    `${name} ended the request without an answer: the proxy received no HTTP response`,
    {
      cause,
    },
  );
}
