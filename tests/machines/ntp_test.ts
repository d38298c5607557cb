// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests the time server with chronyd, which only queries and prints the offset when run with -Q.

import assert from "node:assert/strict";
import { silentLogger as log } from "../../lib/base/log.ts";
import { createGuardedClock } from "../../lib/base/guarded_clock.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import { startServer } from "../../server/serve.ts";
import { hasProgram } from "../support/run_program.ts";
import { within } from "../support/server_process.ts";

const HOUR_MS = 3_600_000;
const hasChrony = hasProgram("chronyd");

async function queryChrony(port: number | undefined, seconds: number): Promise<string> {
  const user = Deno.uid() === 0 ? ["-u", "root"] : ["-U"];
  const source = `server 127.0.0.1 port ${port} iburst maxsamples 1`;
  // chronyd creates its PID file, and deletes it when it exits.
  const directory = await Deno.makeTempDir();
  const args = ["-Q", ...user, "-t", `${seconds}`, source, `pidfile ${directory}/pid`];
  const { stderr } = await new Deno.Command("chronyd", { args }).output()
    .finally(() => Deno.remove(directory, { recursive: true }));
  return new TextDecoder().decode(stderr);
}

Deno.test({
  name: `chronyd takes the server's time, unless the server is unsynchronized${
    hasChrony ? "" : " (skipped: chronyd is not installed)"
  }`,
  ignore: !hasChrony,
  async fn() {
    let errorMs = HOUR_MS;
    const clock = createGuardedClock({ ...systemClock, nowMs: () => Date.now() + errorMs });
    const config = parseConfig(JSON.stringify({
      machineApiAdvertisedUrl: "grpc://127.0.0.1:8090",
      kubernetesReleases: { discover: false },
      wireguard: { enabled: false, advertisedEndpoint: "127.0.0.1:50180" },
      api: { bindAddress: "127.0.0.1:0" },
      siderolink: { bindAddress: "127.0.0.1:0", allowLocalAdvertised: true },
      imageFactory: { baseUrl: "http://127.0.0.1:1", pxeBaseUrl: "http://127.0.0.1:1" },
      state: { kind: "memory" },
      ntp: { enabled: true, bindAddress: "127.0.0.1:0" },
    }));
    await using cleanup = new AsyncDisposableStack();
    const server = cleanup.adopt(await startServer(config, { log, clock }), (it) => it.close());
    const report = await queryChrony(server.ntpPort, 60);
    const offset = Number(/System clock wrong by (\S+) seconds/.exec(report)?.[1]);
    assert.ok(Math.abs(offset - HOUR_MS / 1000) < 10, report);

    errorMs = -Date.now();
    await within(120_000, "the server answers that it is unsynchronized", async () => {
      assert.doesNotMatch(await queryChrony(server.ntpPort, 1), /wrong by/);
      return (await server.registry.metrics()).includes('{result="unsynchronized"}');
    });
  },
});
