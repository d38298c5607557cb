// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the kernel command line of a machine that has no resource for it. @module */

import { codeOf } from "../lib/base/errors.ts";
import type { TalosSession } from "./session.ts";

const CALL_MS = 10_000;
/** Larger than the command line of any kernel. */
const MAX_LENGTH = 8_192;

/** Reads `/proc/cmdline`, which needs the cluster's credentials. Empty if the machine refuses. */
export async function readCommandLine(
  { machine }: Pick<TalosSession, "machine">,
  signal: AbortSignal,
): Promise<string> {
  let text = "";
  try {
    const parts = machine.read({ path: "/proc/cmdline" }, { signal, timeoutMs: CALL_MS });
    for await (const { bytes } of parts) {
      text += new TextDecoder().decode(bytes);
      if (text.length > MAX_LENGTH) return "";
    }
  } catch (error) {
    if (codeOf(error) === undefined || signal.aborted) throw error;
    return "";
  }
  return text.trim();
}
