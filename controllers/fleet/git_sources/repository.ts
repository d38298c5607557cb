// SPDX-License-Identifier: AGPL-3.0-or-later

/** Fetches the definitions of a git source. @module */

import { codeOf, detailOf, formatError } from "../../../lib/base/errors.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import type { fetchCommit } from "../../../adapters/git/fetch.ts";
import type { Remote } from "../../../adapters/git/remote.ts";
import { GitSourceReason } from "../../../resources/reasons/git_sources.ts";
import { type Definition, readDefinitions, type ReadOptions } from "./definitions.ts";
import type { FileError } from "./ownership.ts";

/** The content of a commit. With a reason, it must not be applied. */
export interface Revision {
  /** Absent if the ref could not be resolved. */
  readonly commit?: string;
  readonly reason?: Reason;
  /** The reason is an error in the commit itself. */
  readonly isInvalid?: boolean;
  readonly errors?: readonly FileError[];
  readonly definitions?: readonly Definition[];
  /** The paths of all files that were read. */
  readonly files?: ReadonlySet<string>;
  readonly ignored?: readonly FileError[];
  /** Why a managed resource may be missing from the definitions by mistake, by its key. */
  readonly doubts?: ReadonlyMap<string, string>;
  /** The key that an SSH server presented. */
  readonly hostKey?: string | undefined;
}

/** Downloads and parses a commit, unless it is the `known` one. Throws only if the signal aborts. */
export async function fetchRevision(
  fetch: typeof fetchCommit,
  { ref, ...remote }: Remote & { readonly ref: string },
  options: ReadOptions,
  known: Revision | undefined,
  signal: AbortSignal,
): Promise<Revision> {
  let commit: string | undefined;
  try {
    const { checkout, ...fetched } = await fetch(remote, { ref, known: known?.commit, signal });
    commit = fetched.commit;
    return { ...checkout ? await readDefinitions(checkout, options, signal) : known, ...fetched };
  } catch (error) {
    signal.throwIfAborted();
    const failed = commit ?? detailOf(error, "commit");
    const isTooLarge = typeof failed === "string" && codeOf(error) === "resourceExhausted";
    return { reason: reasonOf(error), ...isTooLarge && { commit: failed } };
  }
}

function reasonOf(error: unknown): Reason {
  const text = formatError(error);
  switch (codeOf(error)) {
    case "unauthenticated":
    case "notFound":
      return GitSourceReason.GitAccessDenied(text);
    case "failedPrecondition":
      return GitSourceReason.GitHostKeyChanged(text);
    case "resourceExhausted":
      return GitSourceReason.GitLimitExceeded(text);
    default:
      return GitSourceReason.GitFetchFailed(text);
  }
}
