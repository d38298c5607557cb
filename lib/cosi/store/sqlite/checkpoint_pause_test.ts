// SPDX-License-Identifier: AGPL-3.0-or-later

import { notStrictEqual, ok, strictEqual } from "node:assert/strict";
import { createCodec } from "../codec.ts";
import { CheckpointPause } from "./checkpoint_pause.ts";
import { SqliteFile } from "./file.ts";
import { LOG_PAGES } from "./open.ts";

const RECORD_BYTES = 64_000;

/** Records of a commit that fills half of the log, at 4 KiB a page. */
const RECORDS = Math.ceil(LOG_PAGES / 2 * 4096 / RECORD_BYTES);

Deno.test("CheckpointPause keeps the log of a busy state from restarting until it is released", async () => {
  const directory = await Deno.makeTempDir();
  const path = `${directory}/state`;
  const file = new SqliteFile(path, createCodec(undefined));
  const hold = new CheckpointPause(path);
  try {
    let revision = 0;
    const write = (): void => {
      revision++;
      // Use random data, because SQLite would not write unchanged pages.
      const wire = crypto.getRandomValues(new Uint8Array(RECORD_BYTES));
      const change = { namespace: "n", type: "t", wire, revision, exists: revision > 1 };
      const changes = Array.from({ length: RECORDS }, (_, at) => ({ ...change, id: String(at) }));
      file.commit({ changes, revision, epochs: undefined, keyRotated: false });
    };
    const head = (): string => {
      using log = Deno.openSync(`${path}-wal`);
      const bytes = new Uint8Array(32);
      log.readSync(bytes);
      return bytes.toHex();
    };
    await hold.renew();
    write();
    const before = head();
    for (let at = 0; at < 4; at++) write();
    strictEqual(head(), before);
    await hold.release();
    const end = Date.now() + 60_000;
    while (head() === before && Date.now() < end) write();
    notStrictEqual(head(), before);
    ok(Deno.statSync(`${path}-wal`).size < 2 * LOG_PAGES * 4096, "the log has its length again");
  } finally {
    file.close();
    await Deno.remove(directory, { recursive: true });
  }
});
