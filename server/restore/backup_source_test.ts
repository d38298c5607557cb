// SPDX-License-Identifier: AGPL-3.0-or-later

import { fail, rejects, strictEqual } from "node:assert/strict";
import { openArchive } from "../../adapters/backups/archive.ts";
import { openFolderStore } from "../../adapters/backups/folder_store.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { encodeContent } from "./backup_content.ts";
import { findServerBackups, openServerBackup } from "./backup_source.ts";

const DAY_MS = 86_400_000;
const OWNER = { uuid: "server/0123456789abcdef", key: new Uint8Array(32) };

Deno.test("a backup from a clock that was ahead is not taken for the newest", async () => {
  using cleanup = new DisposableStack();
  const folder = Deno.makeTempDirSync();
  cleanup.defer(() => Deno.removeSync(folder, { recursive: true }));
  const { signal } = new AbortController();
  const save = async (version: string, offsetMs: number): Promise<string> => {
    const clock = { ...systemClock, nowMs: () => Date.now() + offsetMs };
    const head = { version, stateFormat: 1, configuration: "", files: [], stateKeys: [] };
    const { name } = await openArchive(openFolderStore(folder), { clock, recoveryKeys: [] })
      .save(OWNER, {
        content: "server",
        cluster: "host",
        versions: { talos: "", kubernetes: "", etcd: "" },
        secrets: {},
        snapshot: encodeContent(head, []),
      }, signal);
    return `${folder}/${OWNER.uuid}/${name}`;
  };
  const open = async (source: string): Promise<string> => {
    const found = await findServerBackups(source, () => fail("no bucket is used"), signal);
    return (await openServerBackup(found, [{ key: OWNER.key }], signal)).head.version;
  };
  const stale = await save("stale", 400 * DAY_MS);
  strictEqual(await open(folder), "stale");
  const latest = await save("latest", -DAY_MS);
  await rejects(open(folder), ({ message }) => message.includes(stale) && message.includes(latest));
  strictEqual(await open(stale), "stale");
  strictEqual(await open(latest), "latest");
});
