// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { readdirSync } from "node:fs";
import { systemClock } from "../../lib/base/clock.ts";
import { type NewBackup, openArchive } from "./archive.ts";
import { openFolderStore } from "./folder_store.ts";
import { backupOf, fakeSnapshot } from "./testing.ts";

const MIB = 1 << 20;
const OWNER = { uuid: "u", key: new Uint8Array(32) };
const { signal } = new AbortController();

/** A folder on a disk of 100 MiB, on which etcd backups must leave 10 MiB. */
function openDisk(freeMib: number) {
  const folder = Deno.makeTempDirSync();
  Deno.mkdirSync(`${folder}/u`);
  const files = () => readdirSync(`${folder}/u`);
  const space = () => ({
    totalBytes: 100 * MIB,
    freeBytes: files().reduce(
      (free, name) => free - Deno.statSync(`${folder}/u/${name}`).size,
      freeMib * MIB,
    ),
  });
  const archive = openArchive({ ...openFolderStore(folder), space }, {
    clock: systemClock,
    recoveryKeys: [],
  });
  // Random bytes, because a backup is compressed.
  const save = (mib: number, more: Partial<NewBackup> = { isScheduled: true }) =>
    archive.save(OWNER, { ...backupOf(fakeSnapshot(mib * MIB, 0n, mib * MIB)), ...more }, signal);
  return { files, save, [Symbol.dispose]: () => Deno.removeSync(folder, { recursive: true }) };
}

Deno.test("a scheduled backup stops before the disk is full, and leaves no file", async () => {
  using disk = openDisk(11);
  await rejects(disk.save(4), /must leave 10 MiB free on the disk of .*backup bucket/);
  deepStrictEqual(disk.files(), []);
});

Deno.test("a scheduled backup that will not fit does not start, but a requested one does", async () => {
  using disk = openDisk(11.5);
  await disk.save(1);
  const snapshot = {
    [Symbol.asyncIterator]: (): never => {
      throw new Error("etcd was asked");
    },
  };
  await rejects(disk.save(1, { isScheduled: true, snapshot }), /must leave/);
  await disk.save(1, {});
  strictEqual(disk.files().length, 2);
});
