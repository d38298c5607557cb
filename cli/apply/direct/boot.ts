// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells the boots of a node apart, as the keys of a server's tunnel do. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { TalosSession } from "../../../talos/session.ts";

const BOOT_ID = "/proc/sys/kernel/random/boot_id";
const ANSWER_MS = 5_000;

export async function readBootId({ machine }: TalosSession): Promise<string> {
  const parts = await Array.fromAsync(machine.read({ path: BOOT_ID }, { timeoutMs: ANSWER_MS }));
  const id = parts.map(({ bytes }) => new TextDecoder().decode(bytes)).join("").trim();
  // An endpoint reports a node that it cannot reach in a reply without data.
  if (id === "") throw new CodedError("unavailable", "The node has not told its boot ID");
  return id;
}
