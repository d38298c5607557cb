// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stops the child processes of tests and benchmarks. @module */

/**
 * Sends a signal to a child and waits until it exits. A child that has already exited is not an
 * error, so that cleanup does not hide the test's real failure.
 */
export async function endChild(
  child: Deno.ChildProcess,
  signal: Deno.Signal = "SIGTERM",
): Promise<Deno.CommandStatus> {
  try {
    child.kill(signal);
  } catch (error) {
    const hasEnded = error instanceof TypeError || error instanceof Deno.errors.NotFound;
    if (!hasEnded) throw error;
  }
  return await child.status;
}
