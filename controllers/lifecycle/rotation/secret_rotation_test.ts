// SPDX-License-Identifier: AGPL-3.0-or-later

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { X509Certificate } from "node:crypto";
import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { type Harness, startHarness } from "../../../lib/cosi/testing.ts";
import { RemovalStep, RotationStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { PodRestartStatusSpec_Phase as Phase } from "../../../proto/gen/batuta/rotation_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterBootstrapStatus,
  ClusterTaint,
} from "../../../resources/cluster/cluster_statuses.ts";
import {
  ClusterConfigVersion,
  ClusterSecret,
} from "../../../resources/cluster/cluster_identity.ts";
import { ANNOTATION_CLUSTER_LOCKED, LABEL_CLUSTER } from "../../../resources/labels.ts";
import {
  ClusterSecretsRotationStatus,
  PodRestartStatus,
  RotateKubernetesCA,
  RotateTalosCA,
  SecretRotation,
} from "../../../resources/rotation/rotation.ts";
import { TalosConfig } from "../../../resources/talos/talos_session.ts";
import { bundleOfSecrets } from "../../../talos/config/secrets/bundle.ts";
import { clusterSecretsController } from "../../clusters/cluster_secrets.ts";
import { talosConfigController } from "../../clusters/talos_config.ts";
import { clusterSecretsRotationStatusController } from "./cluster_secrets_rotation_status.ts";
import { secretRotationController } from "./secret_rotation.ts";
import { withoutPods } from "./testing.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";

/** A cluster without machines, so that nothing blocks a step. */
function start(others = [withoutPods()]): Harness {
  const unasked = () => Promise.reject(new Error("There are no machines"));
  const ports = { clock: systemClock, visit: unasked, kubernetes: { health: unasked } };
  const harness: Harness = startHarness(
    clusterSecretsController(ports),
    talosConfigController(ports),
    clusterSecretsRotationStatusController(),
    ...others,
    secretRotationController({
      ...ports,
      teardown: { tearDown: (type) => harness.teardown(type, "c") },
    }),
  );
  return harness;
}

async function createCluster(harness: Harness, annotations = {}): Promise<void> {
  await harness.create(ClusterConfigVersion, "c", { version: "v1.6" });
  await harness.create(ClusterBootstrapStatus, "c", { bootstrapped: true });
  await harness.settled();
  await harness.create(Cluster, "c", {}, { annotations });
  await harness.eventually(TalosConfig, "c");
  await harness.settled();
}

Deno.test("a request that was stored before the server knew the cluster rotates nothing", async () => {
  await using harness = start();
  await harness.create(RotateTalosCA, "c", {});
  await createCluster(harness);
  strictEqual(await harness.find(SecretRotation, "c"), undefined);
});

Deno.test("a request is refused for good if a machine has an unknown Talos, and blocks no other", async () => {
  await using harness = start();
  await createCluster(harness);
  const before = (await harness.eventually(ClusterSecret, "c")).spec;
  const labels = { [LABEL_CLUSTER]: "c" };
  await harness.create(ClusterMachineConfigStatus, "m", { talosVersion: "v1.99.0" }, { labels });
  await harness.create(RotateTalosCA, "c", {});
  const { spec } = await harness.eventually(
    ClusterSecretsRotationStatus,
    "c",
    ({ spec }) => match(spec.error, /has Talos 1\.99\.0.*talosctl rotate-ca/),
  );
  deepStrictEqual([spec.phase, spec.status], [0, ""]);
  await harness.update(ClusterMachineConfigStatus, "m", { talosVersion: "v1.15.0" }, { labels });
  await harness.create(RotateKubernetesCA, "c", {});
  await harness.eventually(
    ClusterSecret,
    "c",
    ({ spec }) => ok(spec.data.join() !== before.data.join()),
  );
  await harness.eventually(SecretRotation, "c", ({ spec }) => strictEqual(spec.phase, 0));
  await harness.settled();
  const { certs } = bundleOfSecrets((await harness.eventually(ClusterSecret, "c")).spec);
  strictEqual(certs.os.crt, bundleOfSecrets(before).certs.os.crt);
  strictEqual((await harness.eventually(ClusterSecretsRotationStatus, "c")).spec.error, "");
});

Deno.test("a rotation does not begin in a locked cluster, and says so", async () => {
  await using harness = start();
  await createCluster(harness, { [ANNOTATION_CLUSTER_LOCKED]: "" });
  await harness.create(RotateTalosCA, "c", {});
  const { spec } = await harness.eventually(
    ClusterSecretsRotationStatus,
    "c",
    ({ spec }) => match(spec.step, /is locked/),
  );
  strictEqual(spec.phase, 0);
});

Deno.test("new CAs have the key types of the contract, and never leave P-384", async () => {
  await using harness = start();
  await createCluster(harness);
  const rotateUnder = async (version: string): Promise<unknown[]> => {
    await harness.update(ClusterConfigVersion, "c", { version });
    for (const type of [RotateTalosCA, RotateKubernetesCA]) {
      const before = (await harness.eventually(ClusterSecret, "c")).spec.data.join();
      const options = { annotations: { timestamp: version } };
      if (await harness.find(type, "c")) await harness.update(type, "c", {}, options);
      else await harness.create(type, "c", {}, options);
      await harness.eventually(ClusterSecret, "c", ({ spec }) => ok(spec.data.join() !== before));
      await harness.eventually(SecretRotation, "c", ({ spec }) => strictEqual(spec.phase, 0));
      await harness.settled();
    }
    const { os, k8s } = bundleOfSecrets((await harness.eventually(ClusterSecret, "c")).spec).certs;
    return [os, k8s].map(({ crt }) =>
      new X509Certificate(crt).publicKey.export({ format: "jwk" }).crv
    );
  };
  deepStrictEqual(await rotateUnder("v1.14"), ["Ed25519", "P-256"]);
  deepStrictEqual(await rotateUnder("v1.15"), ["P-384", "P-384"]);
  deepStrictEqual(await rotateUnder("v1.13"), ["P-384", "P-384"]);
});

Deno.test("the taint is removed only when both CAs are newer than the last credentials", async () => {
  await using harness = start();
  await createCluster(harness);
  const untilRotated = async (count: number): Promise<void> => {
    await harness.eventually(
      SecretRotation,
      "c",
      ({ spec }) => ok(spec.phase === 0 && Object.keys(spec.started).length === count),
    );
    await harness.settled();
  };
  await harness.create(RotateTalosCA, "c", {});
  await untilRotated(1);
  await harness.create(ClusterTaint, "c", { lastIssued: timestampFromMs(Date.now() - 1) });
  await harness.create(RotateKubernetesCA, "c", {});
  await untilRotated(2);
  strictEqual((await harness.find(ClusterTaint, "c"))?.metadata.phase, "running");
  await harness.update(RotateTalosCA, "c", {}, { annotations: { timestamp: "2" } });
  await harness.eventually(
    ClusterTaint,
    "c",
    ({ metadata }) => strictEqual(metadata.phase, "tearingDown"),
  );
});

Deno.test("the Kubernetes CA is switched after a baseline, and dropped after the restarts", async () => {
  await using harness = start([]);
  await createCluster(harness);
  await harness.create(PodRestartStatus, "c", { rotation: "earlier", phase: Phase.DONE });
  await harness.create(RotateKubernetesCA, "c", {});
  for (
    const [step, phase] of [[RotationStep.ACCEPT, Phase.PREPARED], [
      RotationStep.ISSUE_FIRST,
      Phase.DONE,
    ]] as const
  ) {
    const { spec } = await harness.eventually(
      SecretRotation,
      "c",
      ({ spec }) => ok(spec.awaitsPods && spec.rotationStep === step),
    );
    await harness.update(PodRestartStatus, "c", {
      rotation: spec.started.k8s?.request ?? "",
      phase,
    });
  }
  await harness.eventually(SecretRotation, "c", ({ spec }) => strictEqual(spec.phase, 0));
});

Deno.test("a rotation begins only when an absent member is back, so it blocks no upgrade", async () => {
  const cases = [
    [{ outOfService: {} }, /w is out of service: .*return-to-service w/],
    [{ isRemoved: true, removalStep: RemovalStep.RESET }, /awaits its reset: .*release w/],
  ] as const;
  for (const [member, advice] of cases) {
    await using harness = start();
    await createCluster(harness);
    await harness.create(ClusterMachineStatus, "w", member, { labels: { [LABEL_CLUSTER]: "c" } });
    await harness.create(RotateTalosCA, "c", {});
    const { spec } = await harness.eventually(
      ClusterSecretsRotationStatus,
      "c",
      ({ spec }) => match(spec.step, advice),
    );
    strictEqual(spec.phase, 0);
    await harness.update(ClusterMachineStatus, "w", {
      ready: true,
      isRemoved: false,
      outOfService: {},
    });
    await harness.restart();
    await harness.eventually(SecretRotation, "c", ({ spec }) => ok(spec.started.os));
  }
});

Deno.test("a machine whose own component fails stops the next step, and a workload does not", async () => {
  await using harness = start();
  await createCluster(harness);
  const failing = (check: string) => ({ failedChecks: [{ check, message: "it crashes" }] });
  await harness.create(MachineObservation, "w", failing("kubelet"), {
    labels: { [LABEL_CLUSTER]: "c" },
  });
  await harness.create(RotateTalosCA, "c", {});
  const { spec } = await harness.eventually(
    SecretRotation,
    "c",
    ({ spec }) => match(spec.blockers, /w is unhealthy/),
  );
  strictEqual(spec.rotationStep, RotationStep.ACCEPT_FIRST);
  await harness.update(MachineObservation, "w", failing("pods"));
  await harness.eventually(SecretRotation, "c", ({ spec }) => strictEqual(spec.phase, 0));
});
