// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok } from "node:assert/strict";
import { secureRandom } from "../../link/addresses.ts";
import { createState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../resources/risk/risk.ts";
import { type Config, parseConfig } from "../config/parse_config.ts";
import { seedState } from "./seed.ts";
import { resolveDefaults } from "./stored_defaults.ts";

function newServer() {
  const state = createState({ store: openMemoryStore() }, []);
  const start = async (keys: object): Promise<Config> => {
    const text = JSON.stringify({
      machineApiAdvertisedUrl: "grpc://batuta.example.org:8090",
      wireguard: { advertisedEndpoint: "batuta.example.org:50180" },
      state: { kind: "memory" },
      ...keys,
    });
    const config = resolveDefaults(parseConfig(text), state);
    await seedState(state, config, { version: "0.0.0", random: secureRandom });
    return config;
  };
  return { state, start };
}

Deno.test("defaults: auto protects a new server, also after a restart", async () => {
  const { start } = newServer();
  for (const run of ["first", "second"]) {
    ok((await start({ defaults: "auto" })).risks.deletionProtection, run);
  }
});

Deno.test("defaults: auto leaves an older server as it is, until a release is named", async () => {
  const { state, start } = newServer();
  await start({});
  await putResource(state, RiskPolicy, { id: RISK_POLICY_ID, spec: {} });
  const seen = [];
  for (const defaults of ["auto", "auto", "0.5", "auto", undefined]) {
    seen.push((await start({ defaults })).risks.deletionProtection);
  }
  deepStrictEqual(seen, [false, false, true, true, false]);
});

Deno.test("raising the defaults gives a release channel no new releases to install", async () => {
  const annotations = { "batuta.altlinux.org/release-channel": "patch" };
  const explicit = { kubernetesReleases: { discover: true } };
  for (const [defaults, wanted] of [["none", [false, false, true]], ["0.5", [true, true, true]]]) {
    const { state, start } = newServer();
    await start({ defaults });
    await putResource(state, Cluster, { id: "prod", annotations, spec: {} });
    const seen = [];
    for (const keys of [{}, {}, explicit]) {
      seen.push((await start({ defaults: "0.5", ...keys })).kubernetesReleases.discover);
    }
    deepStrictEqual(seen, wanted);
  }
});
