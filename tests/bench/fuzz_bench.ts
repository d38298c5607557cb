// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures memory retained after malformed input, by running the fuzz tests with more inputs.
 *
 * @module
 */

import { report, sized } from "./figures.ts";

const INPUTS = sized(100_000, 10_000);
const ROUNDS = sized(400, 80);

const PARSERS = ["link/fuzz_test.ts", "link/fuzz_messages_test.ts", "link/wireguard/fuzz_test.ts"];

/** Runs tests and returns the largest number of bytes that any of them retained. */
async function mostLeft(files: readonly string[], env: Record<string, string>): Promise<number> {
  const { success, stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["test", "--allow-all", "--no-check", ...files],
    env,
    stderr: "inherit",
  }).output();
  const text = new TextDecoder().decode(stdout);
  if (!success) throw new Error(text);
  return Math.max(
    0,
    ...[...text.matchAll(/"leftBytes":(-?\d+)/g)].map(([, bytes]) => Number(bytes)),
  );
}

const ofParsers = await mostLeft(PARSERS, { BATUTA_FUZZ_INPUTS: String(INPUTS) });
report(`live memory left by ${INPUTS} damaged inputs, at most`, ofParsers / 2 ** 20, "MiB");
const ofCalls = await mostLeft(["tests/api/api_fuzz_test.ts"], {
  BATUTA_FUZZ_ROUNDS: String(ROUNDS),
});
report(`live memory left by ${ROUNDS} damaged requests to each method`, ofCalls / 2 ** 20, "MiB");
