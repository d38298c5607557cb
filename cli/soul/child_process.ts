// SPDX-License-Identifier: AGPL-3.0-or-later

import { exitOf } from "../../soulstack/ssh/child_exit.ts";
import type { AgentProcess } from "../../soulstack/ssh/connection.ts";

/** Adapts a child process whose three streams are piped. */
export function processOf(child: Deno.ChildProcess): AgentProcess {
  const { stdin, stdout } = child;
  const kill = () => {
    try {
      child.kill();
    } catch {
      // The process has already exited.
    }
  };
  return { stdin, stdout, kill, exit: exitOf(child) };
}
