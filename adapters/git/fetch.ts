// SPDX-License-Identifier: AGPL-3.0-or-later

/** Fetches one commit of a repository into memory, without running any program. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { Slicer } from "../../lib/base/slicer.ts";
import { Checkout } from "./checkout.ts";
import { connectHttps } from "./https.ts";
import { GIT_LIMITS, type GitLimits } from "./limits.ts";
import { unpack } from "./pack.ts";
import { parseGitUrl, type Remote } from "./remote.ts";
import { connectSsh } from "./ssh.ts";
import { PacketReader, packRequest, receivePack, resolveRef } from "./upload_pack.ts";

export interface FetchOptions {
  /** A branch, tag or commit ID; empty for the default branch. */
  readonly ref: string;
  /** A commit that the caller already has, and that is not downloaded again. */
  readonly known?: string | undefined;
  readonly signal: AbortSignal;
  readonly limits?: GitLimits;
}

export interface Fetched {
  readonly commit: string;
  /** Absent if the commit is the known one. */
  readonly checkout?: Checkout;
  /** The key that an SSH server presented. */
  readonly hostKey: string | undefined;
}

const slicer = new Slicer({ sliceMs: 5, renewal: 5 });

/**
 * Resolves the ref, and downloads its commit.
 *
 * @throws CodedError `unauthenticated` for refused credentials, `failedPrecondition` for an
 * unexpected host key, `notFound` for a missing repository or ref, and `resourceExhausted` past a
 * size limit. Other codes mean that the server is unreachable or faulty. The detail `commit`
 * is set once the ref is resolved.
 */
export async function fetchCommit(remote: Remote, options: FetchOptions): Promise<Fetched> {
  const { ref, known, limits = GIT_LIMITS } = options;
  const url = parseGitUrl(remote.url);
  options.signal.throwIfAborted();
  const end = new AbortController();
  const { signal } = end;
  options.signal.addEventListener("abort", () => end.abort(), { signal });
  const timer = setTimeout(() => end.abort(), limits.fetchMs);
  let commit: string | undefined;
  try {
    await using transport = url.scheme === "https"
      ? await connectHttps(url.href, remote, signal)
      : await connectSsh(url, remote, signal);
    const reader = new PacketReader(transport.advertisement, limits, slicer);
    const resolved = await resolveRef(reader, ref);
    commit = resolved.commit;
    const { format } = resolved;
    const { hostKey } = transport;
    if (commit === known) return { commit, hostKey };
    reader.continueWith(await transport.request(packRequest(resolved, limits)));
    const objects = await unpack(await receivePack(reader), { format, limits, slicer, signal });
    return { commit, hostKey, checkout: new Checkout(commit, objects, limits) };
  } catch (cause) {
    options.signal.throwIfAborted();
    if (signal.aborted) {
      const message = `the fetch took longer than the limit of ${limits.fetchMs / 1000} seconds`;
      throw new CodedError("deadlineExceeded", message);
    }
    if (cause instanceof CodedError) {
      throw new CodedError(cause.code, cause.message, { details: { commit } });
    }
    throw new CodedError("unavailable", "the connection to the git server failed", { cause });
  } finally {
    clearTimeout(timer);
    end.abort();
  }
}
