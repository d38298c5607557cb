// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { type Harness, startHarness } from "../../../lib/cosi/testing.ts";
import { RotationStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterConfigVersion,
  ClusterSecret,
  ImportedClusterSecret,
} from "../../../resources/cluster/cluster_identity.ts";
import { ClusterImportStatus, ClusterMove } from "../../../resources/cluster/handover.ts";
import { EtcdRoster } from "../../../resources/cluster/control_plane.ts";
import { ANNOTATION_IMPORT_IN_PROGRESS, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { SecretRotation } from "../../../resources/rotation/rotation.ts";
import { parseContract } from "../../../talos/config/contract.ts";
import {
  bundleOfSecrets,
  bundleToYaml,
  generateBundle,
} from "../../../talos/config/secrets/bundle.ts";
import { clusterSecretsController } from "../cluster_secrets.ts";
import { clusterImportStatusController } from "./cluster_import_status.ts";

const IMPORTING = { annotations: { [ANNOTATION_IMPORT_IN_PROGRESS]: "" } };

function start(): Harness {
  const unasked = () => Promise.reject(new Error("There are no machines"));
  const harness: Harness = startHarness(
    clusterSecretsController({ clock: systemClock }),
    clusterImportStatusController({
      talos: { readConfiguration: unasked },
      annotateCluster: unasked,
      teardown: { tearDown: (type) => harness.teardown(type, "c") },
    }),
  );
  return harness;
}

Deno.test("an imported cluster waits for its secrets, which are deleted once they are copied", async () => {
  await using harness = start();
  await harness.create(ClusterConfigVersion, "c", { version: "v1.6" });
  await harness.create(Cluster, "c", {}, IMPORTING);
  await harness.eventually(ClusterImportStatus, "c");
  await harness.settled();
  strictEqual(await harness.find(ClusterSecret, "c"), undefined);
  const bundle = await generateBundle({ contract: parseContract("v1.6"), nowMs: Date.now() });
  await harness.create(ImportedClusterSecret, "c", { data: bundleToYaml(bundle) });
  const { spec } = await harness.eventually(ClusterSecret, "c");
  ok(spec.imported);
  deepStrictEqual(bundleOfSecrets(spec).certs, bundle.certs);
  await harness.eventually(
    ImportedClusterSecret,
    "c",
    ({ metadata }) => strictEqual(metadata.phase, "tearingDown"),
  );
});

Deno.test("an etcd member without an imported machine blocks the unlock", async () => {
  await using harness = start();
  await harness.create(Cluster, "c", {}, IMPORTING);
  const members = [{ id: "a1", machine: "m1" }, { id: "b2", hostname: "forgotten" }];
  await harness.create(EtcdRoster, "planes", { members }, { labels: { [LABEL_CLUSTER]: "c" } });
  await harness.eventually(
    ClusterImportStatus,
    "c",
    ({ spec }) => match(spec.blockers.join(), /^etcd member b2 "forgotten" belongs to no/),
  );
});

Deno.test("an imported cluster is tainted until both CAs have been rotated", async () => {
  const unasked = () => Promise.reject(new Error("The import has finished"));
  await using harness = startHarness(clusterImportStatusController({
    talos: { readConfiguration: unasked },
    annotateCluster: unasked,
    teardown: { tearDown: unasked },
  }));
  await harness.create(ClusterSecret, "c", { imported: true });
  await harness.create(Cluster, "c", {});
  const isTaintedWith = async (
    started: Record<string, { request: string }>,
    rotationStep = RotationStep.NONE,
  ): Promise<boolean> => {
    await harness.create(SecretRotation, "c", { started, rotationStep });
    await harness.settled();
    const { spec } = await harness.eventually(ClusterImportStatus, "c");
    await harness.destroy(SecretRotation, "c");
    return spec.tainted;
  };
  const both = { os: { request: "1" }, k8s: { request: "1" } };
  strictEqual(await isTaintedWith({ os: both.os }), true);
  strictEqual(await isTaintedWith(both, RotationStep.DROP), true);
  strictEqual(await isTaintedWith(both), false);
  strictEqual(await isTaintedWith(both, RotationStep.DROP), false);
});

Deno.test("a moved cluster keeps the installers from before its adoption", async () => {
  await using harness = start();
  await harness.create(ClusterMove, "c", { pinned: { installers: { m: "example.org/own:v1" } } });
  await harness.create(Cluster, "c", {}, IMPORTING);
  await harness.settled();
  await harness.destroy(ClusterMove, "c");
  await harness.settled();
  const { spec } = await harness.eventually(ClusterImportStatus, "c");
  deepStrictEqual({ ...spec.installers }, { m: "example.org/own:v1" });
});
