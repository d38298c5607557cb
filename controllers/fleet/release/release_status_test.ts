// SPDX-License-Identifier: AGPL-3.0-or-later

import { fromBinary } from "@bufbuild/protobuf";
import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { startHarness } from "../../../lib/cosi/testing.ts";
import {
  StagedCluster_State as StagedState,
  StagedUpgradeSpec_Phase as StagedPhase,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import {
  KubernetesUpgradeStatusSpec_Phase as KubernetesPhase,
  TalosUpgradeStatusSpec_Phase as TalosPhase,
} from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { KubernetesUpgradeStatus } from "../../../resources/kubernetes/upgrade.ts";
import { ANNOTATION_CLUSTER_LOCKED } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { ClusterReleaseStatus } from "../../../resources/release/cluster_release_status.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { OfferedTalosVersion, TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { releaseStatusController } from "./release_status.ts";

const VERSIONS = { talosVersion: "1.12.1", kubernetesVersion: "1.34.1" };
const FOLLOWS = { [SETTINGS.releaseChannel.key]: "patch", [SETTINGS.releaseDelayMs.key]: "0s" };

Deno.test("a channel upgrades once, after every blocker is gone, and accepts a rollback", async () => {
  const written: string[] = [];
  let isRefused = true;
  const controller = releaseStatusController({
    // A Sunday noon, after the versions were offered.
    clock: { ...systemClock, nowMs: () => Date.UTC(2119, 0, 1, 12) },
    changes: {
      write: async ({ protoSpec }) => {
        const versions = fromBinary(Cluster.schema, protoSpec);
        if (isRefused) throw new CodedError("invalidArgument", "two control planes");
        written.push(versions.talosVersion);
        await harness.update(Cluster, "c", versions);
      },
    },
  });
  await using harness = startHarness(controller);
  const waitsFor = async (reason: RegExp) => {
    await harness.eventually(ClusterReleaseStatus, "c", ({ spec }) => match(spec.reason, reason));
    await harness.settled();
  };
  const talos = (phase: TalosPhase) => ({ phase, lastUpgradeVersion: "1.12.1" });
  for (const id of ["1.12.1", "1.12.2"]) {
    await harness.create(OfferedTalosVersion, id, { compatibleKubernetesVersions: ["1.34.1"] });
  }
  await harness.create(KubernetesUpgradeStatus, "c", {
    phase: KubernetesPhase.Done,
    lastUpgradeVersion: "1.34.1",
  });
  await harness.create(TalosUpgradeStatus, "c", talos(TalosPhase.Failed));
  const windows = [{ cron: "0 2 * * *", duration: "1h" }];
  await harness.create(ClusterMaintenance, "c", { windows, pause: { reason: "audit" } });
  const annotations = { ...FOLLOWS, [ANNOTATION_CLUSTER_LOCKED]: "" };
  await harness.create(Cluster, "c", VERSIONS, { annotations });
  await waitsFor(/locked/);
  const clusters = [{ name: "c", state: StagedState.PENDING }];
  await harness.create(StagedUpgrade, "spring", { phase: StagedPhase.FAILED, clusters });
  await harness.update(Cluster, "c", VERSIONS, { annotations: FOLLOWS });
  await waitsFor(/the staged upgrade "spring" has not ended/);
  await harness.update(StagedUpgrade, "spring", { phase: StagedPhase.ABORTED, clusters });
  await harness.restart(controller);
  await waitsFor(/an upgrade of the cluster has not finished/);
  await harness.update(TalosUpgradeStatus, "c", talos(TalosPhase.Done));
  await waitsFor(/not ready/);
  await harness.create(ClusterStatus, "c", { ready: true });
  await waitsFor(/paused.*audit/);
  await harness.update(ClusterMaintenance, "c", { windows });
  await waitsFor(/2119-01-02T02:00:00Z/);
  await harness.update(ClusterMaintenance, "c", {});
  await waitsFor(/two control planes/);
  strictEqual(written.length, 0);

  isRefused = false;
  await harness.restart(controller);
  await waitsFor(/^$/);
  await harness.update(Cluster, "c", VERSIONS);
  await waitsFor(/rolled back/);
  await harness.restart(controller);
  await harness.settled();
  deepStrictEqual(written, ["1.12.2"]);
});
