// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { CodedError } from "../../lib/base/errors.ts";
import { untilNodeIsReady } from "./ready_nodes.ts";

Deno.test("the lab waits while the API fails, lists no Node, or lists none that is ready", async () => {
  const answers = [undefined, [], [{ isReady: false }], [{ isReady: true }]];
  const list = () => {
    const nodes = answers.shift();
    return nodes ? Promise.resolve(nodes) : Promise.reject(new CodedError("unavailable", "down"));
  };
  await untilNodeIsReady(list, { sleep: () => Promise.resolve() }, new AbortController().signal);
  strictEqual(answers.length, 0);
});
