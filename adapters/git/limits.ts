// SPDX-License-Identifier: AGPL-3.0-or-later

/** The limits of a fetch. Each applies while data is read, before more memory is used. @module */

import { CodedError } from "../../lib/base/errors.ts";

export interface GitLimits {
  /** From connecting until the commit is unpacked. */
  readonly fetchMs: number;
  /** Everything that the git server sends: its refs, and one commit without history. */
  readonly downloadBytes: number;
  /** The uncompressed size of that commit. */
  readonly unpackedBytes: number;
  /** The files and directories of that commit. */
  readonly objects: number;
  /** The files and directories below a listed path. */
  readonly listedEntries: number;
  /** One file that is read. Larger files may exist. */
  readonly fileBytes: number;
  /** All files that are read. A file counts each time. */
  readonly readBytes: number;
}

const MIB = 1 << 20;

/** The limits that the manual states. */
export const GIT_LIMITS: GitLimits = {
  /** Duration of a git fetch. @limit Files and git */
  fetchMs: 120_000,
  /** Download of one commit, without history. @limit Files and git */
  downloadBytes: 32 * MIB,
  /** Size of the unpacked commit. @limit Files and git */
  unpackedBytes: 128 * MIB,
  objects: 100_000,
  /** Files and directories below the path of a git source. @limit Files and git */
  listedEntries: 10_000,
  /** One file that a git source reads. @limit Files and git */
  fileBytes: 4 * MIB,
  readBytes: 64 * MIB,
};

/** The error for a size above its limit; `subject` is followed by "is larger than". */
export function tooLarge(subject: string, limitBytes: number): CodedError {
  const limit = limitBytes % MIB === 0 ? `${limitBytes / MIB} MiB` : `${limitBytes} bytes`;
  return new CodedError("resourceExhausted", `${subject} is larger than the limit of ${limit}`);
}

/** The error for data that violates the git protocol or its file formats. */
export function malformed(detail: string): CodedError {
  return new CodedError("dataLoss", `the git server sent invalid data: ${detail}`);
}
