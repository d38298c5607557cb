// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { CodedError } from "../lib/base/errors.ts";
import { logCalls } from "./logs.ts";
import type { TalosSession } from "./session.ts";
import type { TalosTarget } from "./target.ts";

const RESTART = "Error running Containerd(kubelet), going to restart forever";

/** Reads the kubelet's log after this event. Without one, the service list fails. */
function readLogAfter(msg: string | undefined): Promise<string[]> {
  const services = [{ id: "kubelet", events: { events: [{ msg }] } }];
  const machine = {
    serviceList: () =>
      msg === undefined
        ? Promise.reject(new CodedError("unavailable", "no answer"))
        : Promise.resolve({ messages: [{ services }] }),
    logs: () => [{ bytes: new TextEncoder().encode("last line\n") }],
  };
  return logCalls({ open: () => ({ machine }) as unknown as TalosSession })
    .readLog({} as TalosTarget, { service: "kubelet" }, { signal: new AbortController().signal });
}

Deno.test("readLog() returns Talos's error only if the process has not run", async () => {
  const notStarted = `${RESTART}: failed to create task: no space left on device`;
  deepStrictEqual(await readLogAfter(notStarted), [notStarted]);
  for (const msg of [`${RESTART}: task "kubelet" failed: exit code 1`, "Health check failed"]) {
    deepStrictEqual(await readLogAfter(msg), ["last line"]);
  }
});

Deno.test("readLog() returns the log although the service list fails", async () => {
  deepStrictEqual(await readLogAfter(undefined), ["last line"]);
});
