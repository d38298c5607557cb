// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual, throws } from "node:assert/strict";
import { RECOMMENDED_SETTINGS } from "../../resources/system/recommended_settings.ts";
import { listMissingKeys, valueAt } from "./defaults.ts";
import { type Config, parseConfig } from "./parse_config.ts";

function parse(more: string, state = "{ key: { env: KEY } }"): Config {
  return parseConfig(`machineApiAdvertisedUrl: grpc://batuta.example.org:8090
wireguard: { advertisedEndpoint: "batuta.example.org:50180" }
state: ${state}
${more}`);
}

Deno.test("every recommended setting is off without defaults, and on with them", () => {
  const folder = "etcdBackup: { folder: /backups }";
  const [plain, raised] = [parse(folder), parse(`${folder}\ndefaults: auto`)];
  for (const { key } of RECOMMENDED_SETTINGS) ok(!valueAt(plain, key) && valueAt(raised, key), key);
  ok(listMissingKeys(plain.recommended).includes("risks.automaticRollback"));
  deepStrictEqual(listMissingKeys(raised.recommended), []);
});

Deno.test("defaults takes a release as people write it, and refuses an unknown one", () => {
  for (const text of ['"0.5"', "0.5", "v0.5", "0.5.0", "' V0.5.2 '"]) {
    strictEqual(parse(`defaults: ${text}`).serverBackup.interval, 3_600_000, text);
  }
  for (const text of ["99.1", "true", "[0.5]", '""']) {
    throws(() => parse(`defaults: ${text}`), /defaults must be one of "none", "0.5"/, text);
  }
});

Deno.test("a key in the file overrides its default, and a key without a value does not", () => {
  const { risks, serverBackup, etcdBackup, machineStore } = parse(`defaults: 0.5
risks: { canaryReboots: false, rolloutWaves: null }
machineStore:
serverBackup: { interval: 0s }
etcdBackup: { defaultInterval: 2h }`);
  deepStrictEqual([risks.canaryReboots, risks.rolloutWaves, machineStore.encrypt], [
    false,
    true,
    true,
  ]);
  deepStrictEqual([serverBackup.interval, etcdBackup.defaultInterval], [undefined, 7_200_000]);
});

Deno.test("defaults neither cause nor hide an error", () => {
  strictEqual(parse("defaults: 0.5", "{ kind: memory }").machineStore.encrypt, false);
  throws(() => parse("defaults: 0.5\nrisks: off"), /risks must be a mapping/);
});
