// SPDX-License-Identifier: AGPL-3.0-or-later

import { rejects, strictEqual } from "node:assert/strict";
import { existsSync } from "node:fs";
import { systemClock } from "../../lib/base/clock.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { openMachineStore } from "../../link/logs/machine_store.ts";
import { parseConfig } from "../config/parse_config.ts";
import { openStore } from "./store.ts";

Deno.test("a missing state blocks startup only if the machine store was used", async () => {
  await using cleanup = new AsyncDisposableStack();
  const directory = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(directory, { recursive: true }));
  const [state, machines] = [`${directory}/state.sqlite`, `${directory}/machines.sqlite`];
  Deno.env.set("MISSING_STATE_KEY", crypto.getRandomValues(new Uint8Array(32)).toBase64());
  const config = parseConfig(JSON.stringify({
    machineApiAdvertisedUrl: "grpc://batuta.example.org:8090",
    kubernetesReleases: { discover: false },
    wireguard: { enabled: false, advertisedEndpoint: "batuta.example.org:50180" },
    state: { sqlite: { path: state }, key: { env: "MISSING_STATE_KEY" } },
    machineStore: { path: machines },
  }));
  const start = async (): Promise<void> => {
    const { signal } = new AbortController();
    await (await openStore(config, { log: silentLogger, signal, fail() {} })).close();
  };
  const limits = { retentionMs: 1_000, bytesPerMachine: 1e6, bytesInTotal: 1e6 };
  const store = openMachineStore({ path: machines, clock: systemClock, onRemoved() {}, ...limits });
  await start();
  await store.putEvent("machine", "event", "type", Uint8Array.of(1));
  store.close();
  await start();
  await Deno.remove(state);
  await rejects(start(), /is missing or empty.*on purpose, move the machine store away/);
  strictEqual(existsSync(state), false);
  await Deno.writeTextFile(state, "");
  await rejects(start(), /is missing or empty/);
  await Deno.remove(state);
  await Deno.rename(machines, `${machines}.old`);
  await start();
});
