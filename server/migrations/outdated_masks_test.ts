// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { hashText } from "../../controllers/config/config_hash.ts";
import { secretHashesOf } from "../../controllers/config/config_text.ts";
import { compareRunning } from "../../controllers/lifecycle/apply/drift.ts";
import { desiredSettings, runningSettings } from "../../controllers/safety/probes/deferred.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../resources/config/machine_config.ts";
import { changesBetween } from "../../talos/config/effects/settings.ts";
import { outdatedMasks } from "./outdated_masks.ts";
import { migrateWithKills } from "./testing.ts";

function configOf(token: string, [scope, interval, secret, files, word]: string[]): string {
  return `version: v1alpha1
machine:
    type: worker
    token: ${token}
    certSANs: []
cluster: null
---
apiVersion: v1alpha1
kind: LinkConfig
name: eth0
addresses:
    - address: 192.0.2.1/24
      scope: ${scope}
---
apiVersion: v1alpha1
kind: DiskSMARTConfig
interval: ${interval}
---
apiVersion: v1alpha1
kind: InlineDataVolumeConfig
name: a
secret: ${secret}
files: ${files}
---
apiVersion: v1alpha1
kind: FutureConfig
word: ${word}
`;
}

const APPLIED = configOf(
  "abcdef.0123456789abcdef",
  ["link", "1h", "true", "{hush: {contents: hush}}", "hush"],
);

/** What 0.7.0 stored for {@linkcode APPLIED}. */
const STORED = {
  redactedCurrentMachineConfig: configOf(
    "'******'",
    "1c5a5d890afd348f 861e68398d58aba1 c41bcfce9019abda 6a653d2a7065c7a8 007e497c8e17d083"
      .split(" ").map((hash) => `'****** ${hash}'`),
  ),
  secretHashes: {
    "machine.token": "73b8d51637cf4f32",
    "LinkConfig/eth0.addresses": "2883908860b7b80f",
    "DiskSMARTConfig.interval": "c3608b1edee31582",
  },
  secretHashesSha256: hashText(APPLIED),
  clusterMachineConfigSha256: hashText(APPLIED),
};

async function migrate(desired: string) {
  const data = new TextEncoder().encode(desired);
  const state = await migrateWithKills(outdatedMasks, async (state) => {
    await putResource(state, ClusterMachineConfig, { id: "m", spec: { data } });
    await putResource(state, ClusterMachineConfigStatus, { id: "m", spec: STORED });
  });
  const status = peekResource(state, ClusterMachineConfigStatus, "m");
  ok(status);
  doesNotMatch(status.spec.redactedCurrentMachineConfig, /hush/);
  const running = runningSettings(status, secretHashesOf(data));
  return {
    spec: status.spec,
    config: peekResource(state, ClusterMachineConfig, "m"),
    changed: changesBetween(running, desiredSettings(data)).map(({ id }) => id),
  };
}

Deno.test("settings that 0.7.0 did not know show their values, and count as unchanged", async () => {
  const { spec, config, changed } = await migrate(APPLIED);
  match(spec.redactedCurrentMachineConfig, /scope: link\n[^]*interval: 1h0m0s\n/);
  match(spec.redactedCurrentMachineConfig, /word: '\*{6} 007e497c8e17d083'/);
  deepStrictEqual(changed, []);
  const drifted = compareRunning(spec, config, APPLIED.replace("1h", "2h"));
  deepStrictEqual(drifted?.drift?.settings, ["DiskSMARTConfig.interval"]);
});

Deno.test("a waiting change of such a setting is not taken for applied", async () => {
  const { spec, changed } = await migrate(APPLIED.replace("scope: link", "scope: host"));
  doesNotMatch(spec.redactedCurrentMachineConfig, /scope/);
  match(spec.redactedCurrentMachineConfig, /interval: 1h0m0s\n/);
  ok(changed.includes("LinkConfig/eth0.addresses"));
  strictEqual(changed.includes("DiskSMARTConfig.interval"), false);
});
