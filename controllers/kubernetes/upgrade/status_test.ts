// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { startHarness } from "../../../lib/cosi/testing.ts";
import { KubernetesUpgradeStatusSpec_Phase as Phase } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  KubernetesRollout,
  KubernetesUpgradeStatus,
} from "../../../resources/kubernetes/upgrade.ts";
import { KubernetesUpgradeManifestStatus as Manifests } from "../../../resources/kubernetes/manifests.ts";
import { manifestStepOf } from "../../../resources/kubernetes/manifest_step.ts";
import { ANNOTATION_OUT_OF_SYNC } from "../../../resources/labels.ts";
import { kubernetesUpgradeStatusController } from "./status.ts";

const [OLD, NEW] = ["1.34.1", "1.35.0"];

Deno.test("a finished rollout has a manifest step until the new version's manifests are applied", async () => {
  await using harness = startHarness(kubernetesUpgradeStatusController());
  const compared = async (version: string, synced: string, spec: object) => {
    const annotations = {
      [ANNOTATION_OUT_OF_SYNC]: "DaemonSet/kube-system/kube-proxy",
    };
    await harness.update(Manifests, "c", {
      ...spec,
      comparedVersion: version,
      syncedVersion: synced,
    }, { annotations });
    await harness.settled();
    const status = await harness.eventually(KubernetesUpgradeStatus, "c");
    strictEqual(status.spec.phase, Phase.Done);
    return `${manifestStepOf(status)}: ${status.spec.status}`;
  };
  await harness.create(Cluster, "c", { kubernetesVersion: NEW });
  await harness.create(Manifests, "c", {});
  const rollout = { version: NEW, target: NEW, knownVersions: [OLD, NEW] };
  await harness.create(KubernetesRollout, "c", rollout);
  match(await compared(OLD, OLD, {}), /^checking/);
  match(await compared(NEW, OLD, { lastFatalError: "timeout" }), /^unknown: .*timeout/);
  match(
    await compared(NEW, OLD, { outOfSync: 1 }),
    /^pending: .*not complete.*kube-system\/kube-proxy.*"batuta ctl cluster manifests c"/,
  );
  // A later manual edit of an object does not reopen the upgrade.
  deepStrictEqual([await compared(NEW, NEW, {}), await compared(NEW, NEW, { outOfSync: 1 })], [
    "none: ",
    "none: ",
  ]);
});
