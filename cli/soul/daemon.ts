// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `soul init`, which enrolls the agent with a Keeper, and `soul run`, which runs the
 * agent.
 *
 * @module
 */

import { formatError } from "../../lib/base/errors.ts";
import { createLogger } from "../../lib/base/log.ts";
import { parseSid } from "../../soulstack/destiny/modules/sid.ts";
import { startHeapTrimming } from "../heap_trim.ts";
import { readText } from "../input_file.ts";
import { usageError } from "../usage.ts";
import type { AgentSetup } from "./setup.ts";

async function collectFacts() {
  return await (await import("../../soulstack/soul/facts.ts")).collectFacts();
}

async function readConfig(file: string) {
  const { parseSoulConfig } = await import("../../soulstack/soul/daemon/config.ts");
  let config;
  try {
    config = parseSoulConfig(readText(file));
  } catch (error) {
    throw usageError(formatError(error));
  }
  const name = config.sid ?? (await collectFacts()).sid;
  const sid = parseSid(name);
  if (sid === undefined) {
    throw usageError(
      `This host's name "${name}" is not a fully qualified domain name: set "sid" in ${file}`,
    );
  }
  return { config, sid };
}

export async function init(
  options: AgentSetup & { token?: string; force?: true },
): Promise<void> {
  if (options.keeper ?? options.ports ?? options.caData ?? options.sid) {
    (await import("./setup.ts")).writeAgentConfig(options);
  }
  const { config, sid } = await readConfig(options.config);
  const token = options.token === "-"
    ? readText("-")
    : options.token ?? Deno.env.get("SOUL_BOOTSTRAP_TOKEN");
  if (!token?.trim()) {
    throw usageError(
      `Pass the bootstrap token of "${sid}" in SOUL_BOOTSTRAP_TOKEN, or with "--token -" on standard input`,
    );
  }
  if (token === options.token) {
    console.error(
      "warning: other users can read --token in the list of processes: prefer SOUL_BOOTSTRAP_TOKEN",
    );
  }
  const { onboard } = await import("../../soulstack/soul/daemon/onboard.ts");
  console.log(
    `"${sid}" is onboarded by ${await onboard(
      config,
      sid,
      token,
      options.force,
    )}. Start the agent: soul run`,
  );
}

export async function run(options: { config: string }): Promise<void> {
  const [{ config, sid }, stop] = [await readConfig(options.config), new AbortController()];
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    Deno.addSignalListener(signal, () => stop.abort());
  }
  startHeapTrimming();
  const { runAgent } = await import("../../soulstack/soul/daemon/agent.ts");
  await runAgent({
    config,
    sid,
    collectFacts,
    log: createLogger(config.logging),
    signal: stop.signal,
  });
}
