// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { Interruption } from "./interruption.ts";

Deno.test("an interruption waits for a step that must finish, and for no other", async () => {
  const [first, second] = [new AbortController(), new AbortController()];
  using delayed = new Interruption(first.signal);
  await delayed.delayFor(() => {
    first.abort();
    strictEqual(delayed.signal.aborted, false);
  });
  strictEqual(delayed.signal.aborted, true);
  using prompt = new Interruption(second.signal);
  await prompt.delayFor(() => {});
  second.abort();
  strictEqual(prompt.signal.aborted, true);
});
