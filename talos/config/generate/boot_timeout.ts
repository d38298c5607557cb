// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Without a boot timeout, Talos starts neither etcd, the kubelet nor trustd until a time server
 * answers. Synchronization continues after the timeout.
 *
 * @module
 */

import { printDuration } from "../../../lib/lang/duration.ts";
import { type Contract, since } from "../contract.ts";
import { type Draft, isBlank, put, read } from "../convert/draft.ts";
import { MAIN_KIND } from "../schema/schema.ts";

/** How long a booting machine waits for a time server. @limit Machines */
export const BOOT_TIMEOUT_MS = 120_000;

const DOCUMENT = "TimeSyncConfig";

/**
 * Adds the timeout to a patched configuration that has none. Talos refuses `machine.time` beside a
 * TimeSyncConfig, so the timeout takes the form that is in use.
 */
export function addBootTimeout(draft: Draft, contract: Contract): void {
  const timeout = printDuration(BOOT_TIMEOUT_MS / 1000);
  if (draft.has(DOCUMENT) || since(contract, 12) && isBlank(read(draft, "machine.time"))) {
    if (isSet(read(draft, "bootTimeout", DOCUMENT)) || read(draft, "enabled", DOCUMENT) === false) {
      return;
    }
    put(draft, DOCUMENT, "bootTimeout", timeout);
  } else if (
    !isSet(read(draft, "machine.time.bootTimeout")) && !read(draft, "machine.time.disabled")
  ) {
    put(draft, MAIN_KIND, "machine.time.bootTimeout", timeout);
  }
}

/** Talos reads zero as no value. */
function isSet(timeout: unknown): boolean {
  return (timeout ?? "0s") !== "0s";
}
