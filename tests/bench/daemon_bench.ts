// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures the memory of the Soul agent as a daemon (`soul run`), connected to a Keeper: idle, and
 * after a run. `BATUTA_BENCH_BASELINE` names the executable of an earlier release.
 *
 * @module
 */

import { systemClock } from "../../lib/base/clock.ts";
import { startStack } from "../keeper/harness.ts";
import { endChild } from "../support/child_process.ts";
import { residentKib, sized } from "./figures.ts";
import { BASELINE } from "./fleet_launcher.ts";
import { show } from "./fleet_site.ts";
import { namesOf, startBenchKeeper, timeFiles, untilConnected } from "./keeper_setup.ts";

/** V8 shrinks an idle heap after about 40 s. */
const SETTLE_MS = sized(60_000, 1_000);

await using stack = await startStack();
await using cleanup = new AsyncDisposableStack();
const keeper = await startBenchKeeper(stack);
const programs = [keeper.program, ...BASELINE === undefined ? [] : [BASELINE]];
const sids = namesOf("daemon", programs.length);
const documents = await keeper.enrolAll(sids);
const daemons = programs.map((program, at) => {
  const config = `${stack.folder}/daemon-${at}.yml`;
  Deno.writeTextFileSync(config, documents[at] ?? "");
  // Like the systemd unit: no runtime settings, and a cache that an earlier start has filled.
  const env = { PATH: Deno.env.get("PATH") ?? "", DENO_DIR: `${stack.folder}/cache-${at}` };
  const command = (...args: string[]) =>
    new Deno.Command(program, { args, clearEnv: true, env, stdout: "null", stderr: "null" });
  command("soul", "version").outputSync();
  return cleanup.adopt(
    command("soul", "run", "--config", config).spawn(),
    async (child) => void await endChild(child, "SIGTERM"),
  );
});

async function showMemory(name: string): Promise<void> {
  await systemClock.sleep(SETTLE_MS);
  // The rest of the RSS is pages of the executable, which the kernel may drop at any time.
  for (const [part, suffix] of [["VmRSS", ""], ["RssAnon", ", anonymous"]] as const) {
    const [own = NaN, peerValue] = await Promise.all(
      daemons.map(async ({ pid }) => await residentKib(pid, part) / 1024),
    );
    const peer = peerValue === undefined ? undefined : { peer: "baseline", peerValue };
    show(name + suffix, own, "MiB", peer);
  }
}

await untilConnected(stack);
await showMemory("connected agent: idle RSS");
await keeper.incarnate("daemons", sids);
await timeFiles(stack, sids, () => keeper.applyFiles("daemons"));
await showMemory("connected agent: idle RSS after a run");
