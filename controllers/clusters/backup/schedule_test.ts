// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Archive } from "../../../adapters/backups/archive.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { PreservedBackups } from "../../../resources/backup/preserved_backups.ts";
import { preservedUntilMs, removeExpired } from "./schedule.ts";

Deno.test("only the preserved backups from before the upgrade outlast the retention", async () => {
  const { metadata, spec } = fakeResource(PreservedBackups, "upgrade", { clusters: ["manual"] });
  const preserved = { metadata: { ...metadata, created: timestampFromMs(2500) }, spec };
  const ports = { clock: systemClock, retention: { last: 1, daily: 0, weekly: 0, monthly: 0 } };
  const all = [4000, 3000, 2000, 1000].map((ms) => ({
    name: `${ms}`,
    createdMs: ms,
    sizeBytes: 1,
  }));
  const removedOf = async (uuid?: string) => {
    const removed: string[] = [];
    const archive: Partial<Archive> = {
      list: () => Promise.resolve(all),
      remove: (_uuid, name) => Promise.resolve(void removed.push(name)),
    };
    const saved = { uuid: uuid ?? "server", createdMs: 4000 };
    const kept = { untilMs: preservedUntilMs(preserved, uuid) };
    await removeExpired(ports, archive as Archive, saved, new AbortController().signal, kept);
    return removed;
  };
  deepStrictEqual(await removedOf("manual"), ["3000"]);
  deepStrictEqual(await removedOf("scheduled"), ["3000", "2000", "1000"]);
  deepStrictEqual(await removedOf(), ["3000", "2000", "1000"]);
});
