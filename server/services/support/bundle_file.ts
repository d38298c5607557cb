// SPDX-License-Identifier: AGPL-3.0-or-later

/** One file of a support bundle, read lazily. */
export interface BundleFile {
  /** The UUID of the machine that the file describes, if any. */
  readonly machine?: string;
  readonly path: readonly string[];
  /** Reads the text, which is redacted afterwards. An empty text creates no file. */
  readonly read: (signal: AbortSignal) => string | Promise<string>;
}
