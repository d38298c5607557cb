// SPDX-License-Identifier: AGPL-3.0-or-later

/** The options of an etcd restore, as the web interface and the CLI call them. @module */

/** The labels of the restore dialog. That of `without` follows the name of a machine. */
export const RESTORE_LABELS = {
  copy: "Back up the current data first",
  source: "Source member",
  without: "is powered off: continue without it",
} as const;

/** How the author of a request chooses each option, within a sentence. */
export function restoreAdviceOf({ namesButtons }: { readonly namesButtons?: boolean | undefined }) {
  return namesButtons
    ? {
      noCopy: `clear "${RESTORE_LABELS.copy}"`,
      restart: 'select "Start again"',
      source: `"${RESTORE_LABELS.source}"`,
      without: (_machines: readonly string[]) => 'select "continue without it" for each',
    }
    : {
      noCopy: "use --no-copy",
      restart: "add --restart",
      source: "--from",
      without: (machines: readonly string[]) => `add --without ${machines.join(",")}`,
    };
}
