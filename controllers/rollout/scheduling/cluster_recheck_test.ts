// SPDX-License-Identifier: AGPL-3.0-or-later

// The machine "a" of set "one" has passed the health gate in an upgrade, and "b" of set "two" is next.

import { type Timestamp, timestampFromMs, timestampNow } from "@bufbuild/protobuf/wkt";
import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import type { Controller } from "../../../lib/cosi/controller.ts";
import { type Harness, type SpecInit, startHarness } from "../../../lib/cosi/testing.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import {
  ImagePullRequest,
  ImagePullStatus,
  KubernetesRollout,
} from "../../../resources/kubernetes/upgrade.ts";
import {
  ANNOTATION_MACHINE_LOCKED,
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { TalosUpgradeStatus, UpgradeRollout } from "../../../resources/talos/talos_version.ts";
import { fakeEtcd } from "../../safety/etcd/testing.ts";
import {
  createRunningMachine,
  fakeComponents,
  HEALTHY_KUBERNETES,
} from "../../safety/evidence/testing.ts";
import { kubernetesRolloutController } from "../../kubernetes/upgrade/rollout.ts";
import { upgradeRolloutController } from "../../lifecycle/upgrade/upgrade_rollout.ts";
import { machineSetSlotsController } from "../scheduler.ts";

const SETS = { a: "one", b: "two" } as const;
const UPGRADED = { machine: "a", purpose: "upgrade", wasWell: true };

interface Scenario {
  readonly isHealthy?: boolean;
  readonly slot?: NonNullable<SpecInit<typeof MachineSetSlots>["changed"]>[number];
  /** The annotations of the MachineSetNode of "a". */
  readonly annotations?: Record<string, string>;
  readonly silentSince?: Timestamp;
  readonly isOutOfService?: boolean;
  readonly isReverting?: boolean;
  /** "b" was upgraded too, and is due for another image of the same version. */
  readonly isFix?: boolean;
}

function labelsOf(id: keyof typeof SETS): Record<string, string> {
  return { [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: SETS[id], [LABEL_CONNECTED]: "" };
}

function createPorts({ isHealthy = false }: Scenario) {
  const components = { ...fakeComponents(false), kubelet: { startedMs: 2, isHealthy } };
  return {
    clock: systemClock,
    talos: { ...fakeEtcd("a"), readComponents: () => Promise.resolve(components) },
    kubernetes: { ...HEALTHY_KUBERNETES, list: () => Promise.resolve([]) },
  };
}

async function start(
  controller: Controller,
  { annotations = {}, silentSince, isOutOfService }: Scenario,
): Promise<Harness> {
  const harness = startHarness(controller);
  await harness.create(ClusterBootstrapStatus, "c", { bootstrapped: true });
  for (const id of ["a", "b"] as const) {
    const labels = labelsOf(id);
    const metadata = { labels, annotations: id === "a" ? annotations : {} };
    await createRunningMachine(harness, id);
    await harness.create(MachineSet, SETS[id], {}, { labels });
    await harness.create(MachineSetNode, id, {}, metadata);
    await harness.create(ClusterMachine, id, { kubernetesVersion: "1.34.1" }, { labels });
    await harness.create(ClusterMachineStatus, id, {
      silentSince: id === "a" ? silentSince : undefined,
      ready: true,
      configUpToDate: true,
      ...id === "a" && isOutOfService && { ready: false, outOfService: {} },
    }, metadata);
  }
  return harness;
}

async function createUpgrades(harness: Harness): Promise<void> {
  const target = { version: "1.13.0" };
  const done = { standing: UpgradeState.CURRENT, target, installed: target };
  await harness.create(MachineUpgrade, "a", done, { labels: labelsOf("a") });
  const due = { standing: UpgradeState.DUE, target };
  await harness.create(MachineUpgrade, "b", due, { labels: labelsOf("b") });
}

async function upgradeTalos(scenario: Scenario) {
  await using harness = await start(upgradeRolloutController(createPorts(scenario)), scenario);
  await harness.create(MachineSetSlots, "one", { changed: [scenario.slot ?? UPGRADED] });
  await createUpgrades(harness);
  if (scenario.isFix) {
    const target = { version: "1.13.0" };
    await harness.update(MachineUpgrade, "b", {
      standing: UpgradeState.DUE,
      target,
      installed: target,
    });
    await harness.create(MachineSetSlots, "two", { changed: [{ ...UPGRADED, machine: "b" }] });
  }
  if (scenario.isReverting) {
    const status = { lastUpgradeVersion: "1.13.0", currentUpgradeVersion: "1.14.0" };
    await harness.create(TalosUpgradeStatus, "c", status);
  }
  await harness.create(Cluster, "c", { talosVersion: "1.13.0" });
  await harness.settled();
  return (await harness.eventually(UpgradeRollout, "c")).spec;
}

async function upgradeKubernetes(scenario: Scenario) {
  const nodes = ["a", "b"].map((name) => (
    { name, version: "1.34.1", isReady: true, silentSinceMs: undefined, skipsAudit: false }
  ));
  const watches = { look: () => ({ nodes, pods: [] }) };
  const controller = kubernetesRolloutController({ ...createPorts(scenario), watches });
  await using harness = await start(controller, scenario);
  const { slot = { ...UPGRADED, purpose: "" }, isReverting = false } = scenario;
  await harness.create(MachineSetSlots, "one", { changed: [slot] });
  const pulls = [{ machine: "a" }, { machine: "b" }];
  await harness.create(ImagePullRequest, "c", { nodeImageList: [{ node: "a" }, { node: "b" }] });
  await harness.create(ImagePullStatus, "c", { requestVersion: "1" });
  await harness.create(KubernetesRollout, "c", {
    version: isReverting ? "1.35.0" : "1.34.1",
    target: "1.35.0",
    isReverting,
    preparation: { pulls },
    components: { kubelet: { version: "1.34.1", machines: { a: "1.35.0" } } },
  }, { owner: controller.name });
  await harness.create(Cluster, "c", { kubernetesVersion: "1.35.0" });
  await harness.settled();
  return (await harness.find(KubernetesRollout, "c"))?.spec;
}

Deno.test("a Talos upgrade waits while an upgraded machine of another set is unhealthy", async () => {
  const rollout = await upgradeTalos({});
  strictEqual(rollout.admitted.join(), "");
  match(
    rollout.heldBy,
    /a is unhealthy after the Talos upgrade to 1.13.0: kubelet/,
  );
  strictEqual(rollout.heldByCode, "TalosUpgradeInProgress");
});

Deno.test("a stopped Talos upgrade still lets another image reach an upgraded machine", async () => {
  strictEqual((await upgradeTalos({ isFix: true })).admitted.join(), "b/0/1.13.0");
});

Deno.test("a Kubernetes upgrade waits while an upgraded machine of another set is unhealthy", async () => {
  const { step, reason = "", error } = await upgradeKubernetes({}) ?? {};
  deepStrictEqual([step, error], [undefined, ""]);
  match(reason, /a is unhealthy after the Kubernetes upgrade to 1.35.0: kubelet/);
});

Deno.test("a machine of another set stops an upgrade only if the upgrade may have broken it", async () => {
  const scenarios: Record<string, Scenario> = {
    "healthy": { isHealthy: true },
    "unhealthy before": { slot: { ...UPGRADED, wasWell: false, tolerated: ["kubelet"] } },
    "locked": { annotations: { [ANNOTATION_MACHINE_LOCKED]: "" } },
    "powered off": { silentSince: timestampFromMs(Date.now() - 600_000) },
    "in a rollback": { isReverting: true },
  };
  for (const [name, scenario] of Object.entries(scenarios)) {
    strictEqual((await upgradeTalos(scenario)).admitted.join(), "b/0/1.13.0", name);
    strictEqual((await upgradeKubernetes(scenario))?.step?.machine, "b", name);
  }
});

Deno.test("a set keeps its upgraded machines until the Talos upgrade of the cluster ends", async () => {
  await using harness = await start(machineSetSlotsController(createPorts({})), {});
  const changedAfterRestart = async () => {
    await harness.restart();
    await harness.settled();
    return (await harness.find(MachineSetSlots, "one"))?.spec.changed.length;
  };
  await createUpgrades(harness);
  await harness.create(Cluster, "c", { talosVersion: "1.13.0" });
  await harness.settled();
  await harness.update(MachineSetSlots, "one", { changed: [UPGRADED, { machine: "patched" }] });
  strictEqual(await changedAfterRestart(), 1);
  const target = { version: "1.13.0" };
  const unfinished = [
    { standing: UpgradeState.FAILED, target },
    { standing: UpgradeState.CHECKING, target },
    { standing: UpgradeState.UNFIT, target },
    { standing: UpgradeState.AWAY, target, since: timestampNow() },
    { standing: UpgradeState.CURRENT, target: { version: "1.12.0" } },
  ];
  for (const spec of unfinished) {
    await harness.update(MachineUpgrade, "b", spec);
    strictEqual(await changedAfterRestart(), 1, UpgradeState[spec.standing]);
  }
  const poweredOff = { standing: UpgradeState.AWAY, target, since: timestampFromMs(0) };
  for (const spec of [{ standing: UpgradeState.CURRENT, target }, poweredOff]) {
    await harness.update(MachineUpgrade, "b", spec);
    await harness.settled();
    await harness.update(MachineSetSlots, "one", { changed: [UPGRADED] });
    strictEqual(await changedAfterRestart(), 0, UpgradeState[spec.standing]);
  }
});

Deno.test("an upgraded machine that is out of service stops no other set", async () => {
  strictEqual((await upgradeTalos({ isOutOfService: true })).admitted.length, 1);
});
