// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Benchmarks a compiled Keeper with default settings and a growing fleet of emulated agents. They
 * run the real agent code in this process with no-op tasks. Numeric arguments set the fleet sizes.
 *
 * @module
 */

import { silentLogger } from "../../lib/base/log.ts";
import { startAgent, succeeds } from "../keeper/agents.ts";
import { startStack } from "../keeper/harness.ts";
import { postRun } from "../keeper/processes.ts";
import { cpuMs, report, residentKib, sized } from "./figures.ts";
import { namesOf, startBenchKeeper, timed, untilConnected } from "./keeper_setup.ts";

await using stack = await startStack();
const keeper = await startBenchKeeper(stack);

async function growFleet(sizes: readonly number[]): Promise<void> {
  const [{ pid }, memory] = [keeper.child, [] as number[]];
  for (const [index, size] of sizes.entries()) {
    const [sids, fleet] = [namesOf("host", size), `${size.toLocaleString("en")} agents`];
    const documents = await keeper.enrolAll(sids.slice(sizes[index - 1]));
    report(
      `${fleet}: the last ${documents.length.toLocaleString("en")} connect at once`,
      await timed(() => {
        for (const document of documents) startAgent(stack, document, { log: silentLogger });
        return untilConnected(stack);
      }),
      "ms",
    );
    await keeper.incarnate(`fleet-${size}`, sids);
    const beforeMs = await cpuMs(pid);
    report(
      `${fleet}: five tasks on each, from request to completion`,
      await timed(() =>
        succeeds(stack, postRun(stack, keeper.url, `incarnations/fleet-${size}/scenarios/idle`, {}))
      ),
      "ms",
    );
    report(`${fleet}: the Keeper's CPU for that run`, await cpuMs(pid) - beforeMs, "ms");
    memory.push(await residentKib(pid));
    report(`${fleet}: its memory after it`, Number(memory.at(-1)) / 1024, "MiB");
  }
  const spanOf = (values: readonly number[]) => Number(values.at(-1)) - Number(values[0]);
  if (sizes.length > 1) {
    report(
      "its memory for each further agent, the run included",
      spanOf(memory) / spanOf(sizes),
      "KiB",
    );
  }
}

await growFleet(Deno.args.length > 0 ? Deno.args.map(Number) : sized([100, 1000, 2000], [10, 30]));
