// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual } from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { PastChangeSchema } from "../../../proto/gen/batuta/history_pb.ts";
import { sampleEvent } from "../../changes/events/testing.ts";
import { ChangeHistory } from "../../changes/history/change_history.ts";
import { EventPages } from "../../changes/history/event_pages.ts";
import { readRecentChanges } from "./changes.ts";

Deno.test("the events of many clusters do not hide the author of a change", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const book = new ChangeHistory(state, systemClock, Infinity);
  const pages = new EventPages(state, systemClock, Infinity);
  book.add(create(PastChangeSchema, { actor: "ann" }));
  for (let at = 0; at < 600; at++) pages.add(sampleEvent("", Date.now(), { cluster: `c${at}` }));
  await Promise.all([book.save(), pages.save()]);
  deepStrictEqual(readRecentChanges(state).map(({ actor }) => actor), ["ann"]);
});
