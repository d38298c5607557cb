// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, notStrictEqual, strictEqual } from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import type { Harness } from "../../../lib/cosi/testing.ts";
import { SlotRequest, TrialStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import {
  LABEL_CACHED_MACHINE,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { TalosEtcdMember, TalosIdentity } from "../../../resources/talos_cache/cluster.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import { clusterMachineIdentityController } from "../../clusters/cluster_machine_identity.ts";
import { HEALTHY_KUBERNETES, HEALTHY_TALOS } from "../../safety/evidence/testing.ts";
import {
  configVerificationController,
  type VerificationPorts,
} from "../../rollout/verification/config_verification.ts";
import { createMachine, enterStage, ID, startFixture } from "./testing_machine.ts";

const CONTROLLER = "config.ClusterMachineConfigStatusController";

Deno.test("a machine whose apply reply was lost is reset when it is removed", async () => {
  const { calls, machine, harness } = startFixture();
  await using _ = harness;
  machine.isMute = true;
  await createMachine(harness);
  await harness.eventuallyWaits(
    CONTROLLER,
    ID,
    ({ state }) => strictEqual(state, "failing"),
  );
  await harness.teardown(ClusterMachine, ID);
  await harness.eventuallyWaits(
    CONTROLLER,
    ID,
    ({ reason }) => strictEqual(reason.includes("has just received its configuration"), true),
  );
  await enterStage(harness, "boot-2", Stage.MACHINE_STAGE_RUNNING);
  await harness.eventuallyWaits(
    CONTROLLER,
    ID,
    ({ reason }) => strictEqual(reason, "the machine is being reset"),
  );
  strictEqual(calls.at(-1), "reset");
  await enterStage(harness, "boot-3", Stage.MACHINE_STAGE_MAINTENANCE);
  await harness.eventuallyGone(ClusterMachineConfigStatus, ID);
  strictEqual(calls.filter((call) => call === "reset").length, 1);
});

Deno.test("an unconfigured machine is removed without a reset", async () => {
  const { calls, machine, harness } = startFixture();
  await using _ = harness;
  machine.isDeaf = true;
  await createMachine(harness);
  await harness.eventuallyWaits(
    CONTROLLER,
    ID,
    ({ state }) => strictEqual(state, "failing"),
  );
  await harness.teardown(ClusterMachine, ID);
  await harness.eventuallyGone(ClusterMachineConfigStatus, ID);
  strictEqual(calls.includes("reset"), false);
});

Deno.test("a configuration is applied once over restarts", async () => {
  const { calls, harness } = startFixture();
  await using _ = harness;
  await createMachine(harness);
  await harness.eventually(
    ClusterMachineConfigStatus,
    ID,
    ({ spec }) => strictEqual(spec.clusterMachineConfigSha256 === "", false),
  );
  await harness.restart();
  await harness.settled();
  deepStrictEqual(calls, ["apply"]);
});

Deno.test("try mode confirms a change only when the machine accepts a new connection", async () => {
  // The cast is safe: the cluster skips the probes.
  const ports = { talos: HEALTHY_TALOS, kubernetes: HEALTHY_KUBERNETES, clock: systemClock };
  const verification = configVerificationController(ports as unknown as VerificationPorts);
  const { calls, machine, harness } = startFixture(verification);
  await using _ = harness;
  await harness.create(ClusterMaintenance, "c", {
    skippedProbes: ["connect", "container", "dns", "time", "pull"],
    networkTrial: "30s",
  });
  const isApplied = (pattern: RegExp) =>
    harness.eventually(
      ClusterMachineConfigStatus,
      ID,
      ({ spec }) => match(spec.redactedCurrentMachineConfig, pattern),
    );
  await createMachine(harness, { [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: "set" });
  await isApplied(/worker/);
  await enterStage(harness, "boot-2", Stage.MACHINE_STAGE_BOOTING);
  calls.length = 0;
  machine.acceptsConnections = false;
  const text =
    "version: v1alpha1\nmachine: {type: worker, network: {interfaces: [{interface: eth0, mtu: 1300}]}}\n";
  await harness.update(ClusterMachineConfig, ID, { data: new TextEncoder().encode(text) });
  await harness.eventually(
    ClusterMachineConfigStatus,
    ID,
    ({ spec }) => notStrictEqual(spec.slotRequest, SlotRequest.NONE),
  );
  await harness.create(MachineSetSlots, "set", { slots: [{ machine: ID, number: 1n }] });
  await harness.eventually(
    ClusterMachineConfigStatus,
    ID,
    ({ spec }) => strictEqual(spec.trial?.step, TrialStep.SILENT),
  );
  deepStrictEqual(calls, ["try"]);
  machine.acceptsConnections = true;
  await isApplied(/1300/);
  deepStrictEqual(calls, ["try", "apply"]);
});

Deno.test("a setting that Talos does not reboot for, and its revert, each reboot the machine once", async () => {
  // The cast is safe: the cluster skips the probes.
  const ports = { talos: HEALTHY_TALOS, kubernetes: HEALTHY_KUBERNETES, clock: systemClock };
  const verification = configVerificationController(ports as unknown as VerificationPorts);
  const { calls, machine, harness } = startFixture(verification);
  await using _ = harness;
  await harness.create(Cluster, "c", {});
  await harness.create(ClusterMaintenance, "c", { skippedProbes: ["container", "pull"] });
  const isApplied = (text: string) =>
    harness.eventually(
      ClusterMachineConfigStatus,
      ID,
      ({ spec }) => match(spec.redactedCurrentMachineConfig, new RegExp(text)),
    );
  await createMachine(harness, { [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: "set" });
  await isApplied("worker");
  await harness.create(MachineSetSlots, "set", {});
  let number = 0n;
  const change = async (boot: string, etcd: string, more = ""): Promise<string[]> => {
    const text = `version: v1alpha1\nmachine: {type: controlplane}\n` +
      `cluster: {clusterName: ${boot}, etcd: {${etcd}}}\n${more}`;
    await harness.update(MachineSetSlots, "set", { slots: [] });
    await enterStage(harness, boot, Stage.MACHINE_STAGE_BOOTING);
    calls.length = 0;
    await harness.update(ClusterMachineConfig, ID, { data: new TextEncoder().encode(text) });
    await harness.update(MachineSetSlots, "set", { slots: [{ machine: ID, number: ++number }] });
    await isApplied(boot);
    return [...calls];
  };
  deepStrictEqual(await change("boot-2", "extraArgs: {no-such-flag: x}"), ["apply", "reboot"]);
  deepStrictEqual(await change("boot-3", ""), ["apply", "reboot"]);
  deepStrictEqual(await change("boot-4", ""), ["apply"]);
  const environment = "---\napiVersion: v1alpha1\nkind: EnvironmentConfig\nvariables: {A: b}\n";
  deepStrictEqual(await change("boot-5", "", environment), ["apply", "reboot"]);
  deepStrictEqual(await change("boot-6", "", environment), ["apply"]);
  deepStrictEqual(await change("boot-7", ""), ["apply", "reboot"]);
  machine.effect = "reboots";
  deepStrictEqual(await change("boot-8", "image: etcd:v3.6.1"), ["apply"]);
});

Deno.test("a control plane leaves etcd only after etcd was started", async () => {
  for (const bootstrapped of [false, true]) {
    const { calls, harness } = startFixture();
    await using _ = harness;
    const labels = { [LABEL_CLUSTER]: "c", [LABEL_CONTROL_PLANE_ROLE]: "" };
    await harness.create(ClusterMachine, "another", {}, { labels });
    await harness.create(Machine, "another", { connected: true });
    await harness.create(ClusterBootstrapStatus, "c", { bootstrapped });
    await createMachine(harness, labels);
    await harness.eventually(
      ClusterMachineConfigStatus,
      ID,
      ({ spec }) => strictEqual(spec.clusterMachineConfigSha256 === "", false),
    );
    await enterStage(harness, "boot-2", Stage.MACHINE_STAGE_RUNNING);
    await harness.teardown(ClusterMachine, ID);
    await harness.eventually(
      ClusterMachineConfigStatus,
      ID,
      ({ spec }) => strictEqual(spec.removal?.resetInBoot, "boot-2"),
    );
    deepStrictEqual(calls, bootstrapped ? ["apply", "leave", "reset"] : ["apply", "reset"]);
  }
});

Deno.test("a removal ignores the session of a previous boot", async () => {
  const { calls, harness } = startFixture();
  await using _ = harness;
  await createMachine(harness);
  await harness.eventually(
    ClusterMachineConfigStatus,
    ID,
    ({ spec }) => strictEqual(spec.clusterMachineConfigSha256 === "", false),
  );
  // It rebooted with its configuration; the session in which it was in maintenance has not ended.
  await harness.update(Link, ID, { nodePublicKey: "boot-2" });
  await harness.teardown(ClusterMachine, ID);
  await harness.eventuallyWaits(
    CONTROLLER,
    ID,
    ({ reason }) => match(reason, /its API does not answer/),
  );
  await enterStage(harness, "boot-2", Stage.MACHINE_STAGE_RUNNING);
  await becomesReset(harness);
  deepStrictEqual(calls, ["apply", "reset"]);
});

/** A configured control plane that runs beside another one, and whose etcd cannot leave. */
async function createSickControlPlane(
  { machine, harness }: Pick<ReturnType<typeof startFixture>, "machine" | "harness">,
): Promise<void> {
  machine.hasEtcd = false;
  const labels = { [LABEL_CLUSTER]: "c", [LABEL_CONTROL_PLANE_ROLE]: "" };
  await harness.create(ClusterMachine, "another", {}, { labels });
  await harness.create(Machine, "another", { managementAddress: "fdae::3", connected: true });
  await harness.create(ClusterMachineIdentity, "another", { etcdMemberId: 1n });
  await harness.create(ClusterBootstrapStatus, "c", { bootstrapped: true });
  await createMachine(harness, labels);
  await harness.eventually(
    ClusterMachineConfigStatus,
    ID,
    ({ spec }) => strictEqual(spec.clusterMachineConfigSha256 === "", false),
  );
  await enterStage(harness, "boot-2", Stage.MACHINE_STAGE_RUNNING);
}

async function becomesReset(harness: Harness): Promise<void> {
  await harness.eventually(
    ClusterMachineConfigStatus,
    ID,
    ({ spec }) => strictEqual(spec.removal?.resetInBoot, "boot-2"),
  );
}

Deno.test("a control plane whose etcd is gone or unhealthy is removed through another one", async () => {
  for (const [members, expected] of [[[1n], []], [[1n, 2n], ["remove 2"]]] as const) {
    const { calls, machine, harness } = startFixture();
    await using _ = harness;
    machine.members = members;
    await harness.create(ClusterMachineIdentity, ID, { etcdMemberId: 2n });
    await createSickControlPlane({ machine, harness });
    await harness.teardown(ClusterMachine, ID);
    await becomesReset(harness);
    deepStrictEqual(calls, ["apply", ...expected, "reset"]);
  }
});

Deno.test("a control plane's member stays known until the machine has left", async () => {
  const { calls, machine, harness } = startFixture(clusterMachineIdentityController());
  await using _ = harness;
  machine.members = [1n, 2n];
  const labels = { [LABEL_CACHED_MACHINE]: ID };
  await harness.create(TalosIdentity, `${ID}/node`, { nodeId: "n" }, { labels });
  await harness.create(TalosEtcdMember, `${ID}/local`, { memberId: "2" }, { labels });
  await createSickControlPlane({ machine, harness });
  await harness.eventually(
    ClusterMachineIdentity,
    ID,
    ({ metadata, spec }) =>
      deepStrictEqual([spec.etcdMemberId, metadata.finalizers], [2n, [CONTROLLER]]),
  );
  // The machine is disconnected when its removal begins, and its member ID is needed much later.
  await harness.update(Machine, ID, { managementAddress: "fdae::2", connected: false });
  await harness.teardown(ClusterMachine, ID);
  await harness.eventually(
    ClusterMachineIdentity,
    ID,
    ({ metadata }) => strictEqual(metadata.phase, "tearingDown"),
  );
  await harness.update(Machine, ID, { managementAddress: "fdae::2", connected: true });
  await becomesReset(harness);
  deepStrictEqual(calls, ["apply", "remove 2", "reset"]);
  await enterStage(harness, "boot-3", Stage.MACHINE_STAGE_MAINTENANCE);
  await harness.eventuallyGone(ClusterMachineIdentity, ID);
});

Deno.test("a control plane with an unknown member ID is reset only if etcd has no member for it", async () => {
  const { calls, machine, harness } = startFixture();
  await using _ = harness;
  machine.members = [1n, 7n];
  await createSickControlPlane({ machine, harness });
  await harness.teardown(ClusterMachine, ID);
  await harness.eventuallyWaits(
    CONTROLLER,
    ID,
    ({ reason }) => match(reason, /Cannot tell which etcd member belongs to the machine/),
  );
  strictEqual(calls.includes("reset"), false);
  machine.members = [1n];
  await harness.update(TalosMachineStatus, `${ID}/machine`, { stage: Stage.MACHINE_STAGE_RUNNING });
  await becomesReset(harness);
  strictEqual(calls.at(-1), "reset");
});

Deno.test("the last etcd member is not wiped unless its set is scaled to zero", async () => {
  const { calls, machine, harness } = startFixture();
  await using _ = harness;
  machine.members = [2n];
  await harness.create(MachineSet, "p", { machineAllocation: { machineCount: 1 } });
  await harness.create(ClusterBootstrapStatus, "c", { bootstrapped: true });
  await createMachine(harness, {
    [LABEL_CLUSTER]: "c",
    [LABEL_MACHINE_SET]: "p",
    [LABEL_CONTROL_PLANE_ROLE]: "",
  });
  await harness.eventually(
    ClusterMachineConfigStatus,
    ID,
    ({ spec }) => match(spec.clusterMachineConfigSha256, /./),
  );
  await enterStage(harness, "boot-2", Stage.MACHINE_STAGE_RUNNING);
  await harness.teardown(ClusterMachine, ID);
  await harness.eventuallyWaits(
    CONTROLLER,
    ID,
    ({ reason }) => match(reason, /last voting member/),
  );
  deepStrictEqual(calls, ["apply"]);
  await harness.teardown(MachineSet, "p");
  await becomesReset(harness);
});
