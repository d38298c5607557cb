// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { createState, type StateCore } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { listResources } from "../../lib/cosi/typed.ts";
import { secureRandom } from "../../link/addresses.ts";
import { SiderolinkAPIConfig } from "../../resources/link/join_config.ts";
import { parseConfig } from "../config/parse_config.ts";
import { seedState } from "../seed/seed.ts";
import { withJoinScheme } from "./join_scheme.ts";

const ADDRESS = "batuta.example.org:8090";

function newState(): StateCore {
  return createState({ store: openMemoryStore() }, []);
}

/** Starts with this join URL, and returns the URL and the CA that machines get. */
async function start(state: StateCore, url: string, more = {}): Promise<(string | undefined)[]> {
  const config = parseConfig(JSON.stringify({
    machineApiAdvertisedUrl: url,
    wireguard: { advertisedEndpoint: "batuta.example.org:50180" },
    state: { kind: "memory" },
    ...more,
  }));
  await seedState(state, withJoinScheme(config, state), { version: "0.0.0", random: secureRandom });
  const spec = listResources(state, SiderolinkAPIConfig)[0]?.spec;
  return [spec?.machineApiAdvertisedUrl, spec?.joinCa];
}

Deno.test("without a scheme, a new server uses TLS, and keeps its CA for good", async () => {
  const state = newState();
  const first = await start(state, ADDRESS);
  strictEqual(first[0], `https://${ADDRESS}`);
  match(first[1] ?? "", /^-----BEGIN CERTIFICATE/);
  deepStrictEqual(await start(state, ADDRESS), first);
  await start(state, `grpc://${ADDRESS}`);
  deepStrictEqual(await start(state, `https://${ADDRESS}`), first);
});

Deno.test("without a scheme, a server that has served plain text keeps its URL", async () => {
  const state = newState();
  for (const url of [`grpc://${ADDRESS}`, ADDRESS, ADDRESS]) {
    deepStrictEqual(await start(state, url), [`grpc://${ADDRESS}`, ""]);
  }
});

Deno.test("with ACME, only an IP address needs the join CA", async () => {
  const acme = { acme: { enabled: true }, api: { advertisedUrl: "https://batuta.example.org" } };
  deepStrictEqual(await start(newState(), ADDRESS, acme), [`https://${ADDRESS}`, ""]);
  match((await start(newState(), "192.0.2.1:8090", acme))[1] ?? "", /CERTIFICATE/);
});
