// SPDX-License-Identifier: AGPL-3.0-or-later

import { rejects, strictEqual } from "node:assert/strict";
import type { DiskSpace } from "../../lib/base/disk.ts";
import { extendStore } from "../../lib/cosi/state/store.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { withDiskReserve } from "./etcd_reserve.ts";

Deno.test("no write reaches the server's own etcd while its disk is almost full", async () => {
  let commits = 0;
  let space: DiskSpace | undefined = { freeBytes: 1 << 20, totalBytes: 1 << 30 };
  const etcd = extendStore(openMemoryStore(), { commit: () => Promise.resolve(void commits++) });
  const store = withDiskReserve(etcd, "/data", () => space);
  const batch = { changes: [], revision: 1 };
  await rejects(store.commit(batch), { code: "resourceExhausted" });
  strictEqual(commits, 0);
  for (space of [{ freeBytes: 1 << 29, totalBytes: 1 << 30 }, undefined]) await store.commit(batch);
  strictEqual(commits, 2);
});
