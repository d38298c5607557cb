// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual, throws } from "node:assert/strict";
import { type Config, parseConfig } from "./parse_config.ts";

function parse(more: string, state = "{ key: { env: KEY } }"): Config {
  return parseConfig(`machineApiAdvertisedUrl: grpc://batuta.example.org:8090
wireguard: { advertisedEndpoint: "batuta.example.org:50180" }
state: ${state}
${more}`);
}

function policiesOf({ risks, kubernetesReleases, etcdBackup, serverBackup }: Config) {
  return {
    ...risks,
    discover: kubernetesReleases.discover,
    etcdBackup: etcdBackup.defaultInterval,
    serverBackup: serverBackup.interval,
  };
}

const ON = {
  deletionProtection: true,
  canaryReboots: true,
  canaryDrains: true,
  keepReplicas: true,
  automaticDefragmentation: true,
  bootWithoutServer: true,
  discover: true,
  etcdBackup: 6 * 3_600_000,
  serverBackup: 3_600_000,
};

const SWITCHES = `requireAcknowledgement confirmDisruptions strictDisruptions strictSettings
  automaticRollback confirmDiskOverwrite confirmRestrictedPorts confirmUnrecognizedDisks
  automaticPresets confirmUntestedChanges rolloutWaves parallelKubeletUpgrades stagedGitUpgrades`
  .split(/\s+/);

Deno.test("every site policy is on, whichever defaults a file names", () => {
  deepStrictEqual([policiesOf(parse("")), parse("").notices], [ON, []]);
  for (const value of ["none", "0.5", '"0.6"', "auto", ""]) {
    const config = parse(`defaults: ${value}`);
    deepStrictEqual(policiesOf(config), ON, value);
    match(config.notices.join("\n"), /^retired keys are ignored.*; remove defaults$/);
  }
});

Deno.test("a file with every retired key gets one notice, and its site policies hold", () => {
  const config = parse(`defaults: none
machineStore: { encrypt: false }
serverBackup: { interval: 0s }
risks: { canaryReboots: false, ${SWITCHES.map((name) => `${name}: false`).join(", ")} }`);
  deepStrictEqual(policiesOf(config), { ...ON, canaryReboots: false, serverBackup: undefined });
  strictEqual(config.notices.length, 1);
  for (const name of ["defaults", "machineStore.encrypt", ...SWITCHES]) {
    match(config.notices.join(), new RegExp(name));
  }
});

Deno.test("a retired key hides no other mistake", () => {
  throws(() => parse("defaults: 0.5\nrisks: off"), /risks must be a mapping/);
  throws(() => parse("risks: { rolloutWave: true }"), /rolloutWave is not a known key/);
  throws(() => parse("rolloutWaves: true"), /rolloutWaves is not a known key/);
  throws(() => parseConfig(""), /is required/);
});
