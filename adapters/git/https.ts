// SPDX-License-Identifier: AGPL-3.0-or-later

/** Git's smart HTTP transport, over TLS. @module */

import { Buffer } from "node:buffer";
import { CodedError } from "../../lib/base/errors.ts";
import { createHttpClient, fetchStream } from "../../lib/base/http_client.ts";
import { VERSION } from "../../lib/base/version.ts";
import type { Remote, Transport } from "./remote.ts";

const SERVICE = "git-upload-pack";
const REFS_PATH = `/info/refs?service=${SERVICE}`;
const MAX_REDIRECTS = 3;

/** Requests the refs. Aborting the signal closes the connection. */
export async function connectHttps(
  href: string,
  { username, password, ca }: Remote,
  signal: AbortSignal,
): Promise<Transport> {
  await using cleanup = new AsyncDisposableStack();
  const client = cleanup.use(createHttpClient(ca));
  const headers: Record<string, string> = { "user-agent": `git/batuta-${VERSION}` };
  if (password !== "") {
    const pair = Buffer.from(`${username || "git"}:${password}`);
    headers["authorization"] = `Basic ${pair.toString("base64")}`;
  }
  const send = (url: string, init: RequestInit = {}): Promise<Response> =>
    fetchStream(url, { headers, ...init, client, signal });
  let base = href;
  let response = await send(base + REFS_PATH);
  for (let count = 0; count < MAX_REDIRECTS && isRedirect(response); count++) {
    await response.body?.cancel();
    base = redirectedBase(base, response);
    response = await send(base + REFS_PATH);
  }
  const advertisement = cleanup.adopt(await bodyOf(response, "advertisement"), release);
  const open = cleanup.move();
  return {
    advertisement,
    request: async (body) => {
      const types = {
        "content-type": `application/x-${SERVICE}-request`,
        accept: `application/x-${SERVICE}-result`,
      };
      const init = { method: "POST", body, headers: { ...headers, ...types } };
      return open.adopt(await bodyOf(await send(`${base}/${SERVICE}`, init), "result"), release);
    },
    [Symbol.asyncDispose]: () => open.disposeAsync(),
  };
}

/** The protocol never reads a body to its end. A body that has failed is already released. */
async function release(body: AsyncIterator<Uint8Array>): Promise<void> {
  await body.return?.().catch(() => {});
}

function isRedirect({ status }: Response): boolean {
  return [301, 302, 303, 307, 308].includes(status);
}

/** Hosts redirect to add `.git`, and after a rename. Credentials never go to another origin. */
function redirectedBase(base: string, { headers }: Response): string {
  const target = URL.parse(headers.get("location") ?? "", base);
  if (target?.origin === new URL(base).origin && target.href.endsWith(REFS_PATH)) {
    return target.href.slice(0, -REFS_PATH.length);
  }
  throw new CodedError(
    "notFound",
    `the git server redirects to ${target?.origin ?? ""}${target?.pathname ?? "an invalid URL"}; ` +
      "use the repository's current clone URL",
  );
}

async function bodyOf(response: Response, kind: string): Promise<AsyncIterator<Uint8Array>> {
  const { status, headers, body } = response;
  const isGit = headers.get("content-type")?.startsWith(`application/x-${SERVICE}-${kind}`);
  if (status === 200 && isGit && body !== null) return body[Symbol.asyncIterator]();
  await body?.cancel();
  if (status === 401 || status === 403) {
    throw new CodedError(
      "unauthenticated",
      `the git server requires valid credentials (HTTP ${status})`,
    );
  }
  if (status === 404) {
    throw new CodedError(
      "notFound",
      "the repository does not exist, or the credentials may not read it (HTTP 404)",
    );
  }
  if (status !== 200) throw new CodedError("unavailable", `the git server answered HTTP ${status}`);
  throw new CodedError("notFound", "the URL does not serve git's smart HTTP protocol");
}
