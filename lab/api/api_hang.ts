// SPDX-License-Identifier: AGPL-3.0-or-later

/** A Talos API that hangs while the tunnel stays up. @module */

import type { ByteStream } from "../../lib/rpc/stream/stream.ts";
import type { Boot } from "../boot/boot.ts";

/** A connection that neither reads nor writes while the `apid` process of its machine is frozen. */
export function freezable(boot: Boot, stream: ByteStream): ByteStream {
  const closed = new AbortController();
  const thaw = (): Promise<void> =>
    boot.core.changed.until(() => boot.apiHang !== "apid", closed.signal).catch(() => {});
  return {
    read: async (buffer) => {
      const count = await stream.read(buffer);
      if (boot.apiHang === "apid") await thaw();
      return count;
    },
    write: (data) =>
      boot.apiHang === "apid" ? thaw().then(() => stream.write(data)) : stream.write(data),
    closeWrite: () => stream.closeWrite(),
    close: () => {
      closed.abort();
      stream.close();
    },
  };
}
