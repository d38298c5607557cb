// SPDX-License-Identifier: AGPL-3.0-or-later

/** Times `ctl cluster list` of the executable beside `omnictl get clusters`. Needs Go. @module */

import { buildGo } from "../support/go_program.ts";
import { startServerProcess } from "../support/server_process.ts";
import { writeExecutable } from "../support/program.ts";
import { median, report, sized } from "./figures.ts";

await using cleanup = new AsyncDisposableStack();
const folder = cleanup.adopt(
  await Deno.makeTempDir(),
  (path) => Deno.remove(path, { recursive: true }),
);
const [batuta, omnictl] = [`${folder}/batuta`, `${folder}/omnictl`];
await Promise.all([writeExecutable(batuta), buildGo("omnictl", omnictl)]);
const server = cleanup.use(await startServerProcess({ program: batuta }));
const env = {
  OMNI_ENDPOINT: `http://127.0.0.1:${server.apiPort}`,
  OMNICONFIG: `${folder}/omniconfig`,
  XDG_CONFIG_HOME: folder,
};

async function elapsedMs(program: string, ...args: string[]): Promise<number> {
  const start = performance.now();
  const { success, stderr } = await new Deno.Command(program, { args, env }).output();
  if (!success) throw new Error(`${program} failed: ${new TextDecoder().decode(stderr)}`);
  return performance.now() - start;
}

report("first start, which compiles the program", await elapsedMs(batuta, "ctl", "whoami"), "ms");
const ours: number[] = [];
const theirs: number[] = [];
for (let round = 0; round < sized(21, 3); round++) {
  ours.push(await elapsedMs(batuta, "ctl", "cluster", "list"));
  theirs.push(await elapsedMs(omnictl, "get", "clusters"));
}
report("ctl cluster list", median(ours), "ms", { peer: "omnictl", peerValue: median(theirs) });
