// SPDX-License-Identifier: AGPL-3.0-or-later

import { rejects, strictEqual } from "node:assert/strict";
import { openMemoryStore } from "../store/memory.ts";
import { newMetadata } from "../typed.ts";
import { createState } from "./core.ts";
import type { StateEvent } from "./state.ts";
import type { Watcher } from "./watcher.ts";

const KIND = { namespace: "n", type: "t" };

function drain(watcher: Watcher): StateEvent[] {
  const events = watcher.take() ?? [];
  return events.length === 0 ? [] : [...events, ...drain(watcher)];
}

Deno.test("ageHistories() drops old events only in a large state, and no watch misses an event", async () => {
  const state = createState({ store: openMemoryStore(), backlogBytes: 1 << 20 }, []);
  let count = 0;
  const createUpTo = async (end: number): Promise<void> => {
    for (; count < end; count++) {
      const metadata = newMetadata(KIND, String(count));
      await state.create({ metadata, protoSpec: new Uint8Array(), yamlSpec: "" });
    }
  };
  const keptAfterAgeing = async (most: number): Promise<number> => {
    state.ageHistories(most);
    return drain(await state.openKindWatch(KIND, { tailEvents: 4096 })).length;
  };
  const slow = await state.openKindWatch(KIND, {});
  await createUpTo(300);
  strictEqual(await keptAfterAgeing(0), 300);
  strictEqual(await keptAfterAgeing(300), 300);
  await createUpTo(500);
  strictEqual(await keptAfterAgeing(100), 200);
  strictEqual(await keptAfterAgeing(150), 150);
  strictEqual(await keptAfterAgeing(0), 128);
  const events = drain(slow);
  strictEqual(events.length, 500);
  const startFromBookmark = events[0]?.bookmark ?? new Uint8Array();
  await rejects(state.openKindWatch(KIND, { startFromBookmark }), { code: "failedPrecondition" });
  await state.close();
});
