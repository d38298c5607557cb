// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { startHarness } from "../../../lib/cosi/testing.ts";
import { KubernetesRollout } from "../../../resources/kubernetes/upgrade.ts";
import { KubernetesUpgradeManifestStatus } from "../../../resources/kubernetes/manifests.ts";
import { bootstrapManifestStatusController } from "./bootstrap_status.ts";

const [OLD, NEW] = ["1.35.0", "1.35.1"];

Deno.test("after a rollback, the manifests of the old version must be compared again", async () => {
  // The cluster has no control plane, so each comparison fails before its first call.
  const ports = { clock: systemClock, manifests: { changedMs: () => 0 } };
  await using harness = startHarness(bootstrapManifestStatusController(ports as never));
  const until = (field: "syncedVersion" | "comparedVersion", version: string) =>
    harness.eventually(
      KubernetesUpgradeManifestStatus,
      "c",
      ({ spec }) => strictEqual(spec[field], version),
    );
  await harness.create(KubernetesRollout, "c", { version: OLD });
  await until("syncedVersion", OLD);
  for (const version of [NEW, OLD]) {
    await harness.update(KubernetesRollout, "c", { version, knownVersions: [OLD, NEW] });
    const { spec } = await until("comparedVersion", version);
    strictEqual(spec.syncedVersion, "");
  }
});
