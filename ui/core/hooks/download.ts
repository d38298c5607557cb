// SPDX-License-Identifier: AGPL-3.0-or-later

/** Fetches files from the server and saves them. @module */

import { formatError } from "../../../lib/base/errors.ts";
import type { Api } from "../connection/api.ts";
import { download } from "../text/transfer.ts";
import { type Host, useHost } from "./host.ts";

/** A file to save. */
export interface DownloadedFile {
  readonly name: string;
  readonly content: string | Uint8Array | Blob;
  /** Added to the confirmation. */
  readonly note?: string | undefined;
}

type LoadFile = (api: Api) => Promise<DownloadedFile>;

/**
 * Fetches a file and saves it. A download changes nothing, so it has no preview. `what` completes
 * the error message "Cannot download …".
 */
export async function downloadFile(
  { api, message }: Host,
  what: string,
  load: LoadFile,
): Promise<void> {
  try {
    const { name, content, note } = await load(api);
    download(name, content);
    message.set({ text: `Downloaded ${name}${note ? `. ${note}` : ""}` });
  } catch (error) {
    message.set({ text: `Cannot download ${what}: ${formatError(error)}` });
  }
}

/** Returns {@linkcode downloadFile} for the host of this component. */
export function useDownload(): (what: string, load: LoadFile) => Promise<void> {
  const host = useHost();
  return (what, load) => downloadFile(host, what, load);
}
