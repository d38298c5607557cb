// SPDX-License-Identifier: AGPL-3.0-or-later

import { ok, throws } from "node:assert/strict";
import { peek } from "./terminal_unix.ts";

/** The C library of macOS, with a pipe as standard input. */
const WITHOUT_TEE = {
  poll: () => 1,
  lseek: () => -1n,
  pread: () => -1n,
  recv: () => -1n,
  tee: null,
  pipe: () => 0,
  read: (): bigint => {
    throw new Error("the input was consumed");
  },
  close: () => 0,
};

Deno.test("peek() does not take piped input that it cannot see for consent", () => {
  const bytes = new Uint8Array(64);
  throws(() => peek(WITHOUT_TEE, bytes, 0, () => 2), /add --yes to confirm/);
  ok(peek(WITHOUT_TEE, bytes, 0, () => 0) <= 0);
});
