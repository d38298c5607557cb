// SPDX-License-Identifier: AGPL-3.0-or-later

// Another tool reconfigures a running worker.

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { systemClock } from "../../../lib/base/clock.ts";
import type { Resource, ResourceType, SpecOf } from "../../../lib/cosi/resource.ts";
import { startHarness } from "../../../lib/cosi/testing.ts";
import { type Content, newMetadata } from "../../../lib/cosi/typed.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import {
  LABEL_CACHED_MACHINE,
  LABEL_CLUSTER,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import { TalosConfig } from "../../../resources/talos/talos_session.ts";
import { TalosConfigHash } from "../../../resources/talos_cache/config.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import { insertSecrets } from "../../../talos/config/secret_values.ts";
import { disruptionControllers } from "../../rollout/disruption/testing.ts";
import {
  createRunningMachine,
  fakeComponents,
  HEALTHY_KUBERNETES,
} from "../../safety/evidence/testing.ts";
import {
  clusterMachineConfigStatusController,
  type ConfigStatusPorts,
} from "./cluster_machine_config_status.ts";
import { planDrift } from "./drift_plan.ts";
import { observerController } from "../../rollout/observer/testing.ts";

const CONTROLLER = "config.ClusterMachineConfigStatusController";
const LABELS = { [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: "s" };
const [BY_HAND, PATCH] = ["sysctls: {vm.swappiness: '1'}", "nodeLabels: {rack: a}"];

function configOf(...fields: string[]): string {
  return `version: v1alpha1\nmachine: {${["type: worker", ...fields].join(", ")}}\n`;
}

/** The machine `a` runs its first configuration. It never gets the budget slot for a reboot. */
async function startFixture({ effect = "atOnce" }: { effect?: "atOnce" | "reboots" } = {}) {
  const machine = { config: undefined as string | undefined, applies: 0, reads: 0 };
  const talos: Partial<ConfigStatusPorts["talos"]> = {
    readComponents: () => Promise.resolve(fakeComponents(false)),
    readConfiguration: () => Promise.resolve((machine.reads++, machine.config)),
    tryConfiguration: () => Promise.resolve(effect),
    applyConfiguration: (_target, data) => {
      machine.applies++;
      machine.config = new TextDecoder().decode(data);
      return Promise.resolve("atOnce");
    },
  };
  const ports = { talos, kubernetes: HEALTHY_KUBERNETES, clock: systemClock } as ConfigStatusPorts;
  const harness = startHarness(
    clusterMachineConfigStatusController(ports),
    ...effect === "reboots" ? [observerController(ports)] : disruptionControllers(ports),
  );
  const specOf = (...fields: string[]) => ({ data: new TextEncoder().encode(configOf(...fields)) });
  const until = (check: (spec: Status) => void) =>
    harness.eventually(ClusterMachineConfigStatus, "a", ({ spec }) => check(spec));
  await harness.create(Cluster, "c", {});
  await harness.create(MachineSetSlots, "s", {});
  await createRunningMachine(harness, "a");
  await harness.create(TalosConfig, "c", {});
  await harness.create(ClusterMachine, "a", {}, { labels: LABELS });
  await harness.update(TalosMachineStatus, "a/machine", { stage: Stage.MACHINE_STAGE_MAINTENANCE });
  await harness.create(ClusterMachineConfig, "a", specOf());
  await until((spec) => ok(spec.redactedCurrentMachineConfig));
  const running = { stage: Stage.MACHINE_STAGE_RUNNING, status: { ready: true } };
  await harness.update(TalosMachineStatus, "a/machine", running);
  await harness.create(TalosConfigHash, "a/v1alpha1", {}, {
    labels: { [LABEL_CACHED_MACHINE]: "a" },
  });
  machine.applies = machine.reads = 0;
  const waits = (expected: string) =>
    harness.eventuallyWaits(CONTROLLER, "a", ({ code }) => strictEqual(code, expected));
  return {
    ...{ machine, harness, until, waits },
    desire: (...fields: string[]) => harness.update(ClusterMachineConfig, "a", specOf(...fields)),
    /** Changes the machine, and reports that as its session would. */
    edit(...fields: string[]) {
      machine.config = configOf(...fields);
      const sha256 = createHash("sha256").update(machine.config).digest("hex");
      return harness.update(TalosConfigHash, "a/v1alpha1", { sha256 });
    },
    async assignSlot() {
      await waits("WaitingForRolloutSlot");
      await harness.update(MachineSetSlots, "s", { slots: [{ machine: "a", number: 1n }] });
    },
    async acknowledge() {
      let id = "";
      await harness.eventuallyWaits(CONTROLLER, "a", ({ reason }) => {
        id = /c-[0-9a-f]{10}/.exec(reason)?.[0] ?? "";
        ok(id);
      });
      await harness.create(RiskAcknowledgement, id, {}, { labels: { [LABEL_CLUSTER]: "c" } });
    },
    [Symbol.asyncDispose]: () => harness[Symbol.asyncDispose](),
  };
}

type Status = SpecOf<typeof ClusterMachineConfigStatus>;

Deno.test("drift is reported, and undone only after its acknowledgement", async () => {
  await using site = await startFixture();
  await site.edit(BY_HAND);
  await site.waits("ConfigDrift");
  deepStrictEqual([site.machine.applies, site.machine.reads], [0, 1]);
  await site.acknowledge();
  await site.assignSlot();
  await site.until(({ drift }) => strictEqual(drift, undefined));
  strictEqual(site.machine.config, configOf());
});

Deno.test("drift holds a change, until the change includes it", async () => {
  await using site = await startFixture();
  await site.desire(PATCH);
  await site.waits("WaitingForRolloutSlot");
  await site.edit(BY_HAND);
  await site.waits("ConfigDrift");
  await site.until(({ slotRequest }) => ok(!slotRequest));
  await site.desire(PATCH, BY_HAND);
  await site.assignSlot();
  await site.until(({ drift }) => strictEqual(drift, undefined));
  deepStrictEqual([site.machine.config, site.machine.applies], [configOf(PATCH, BY_HAND), 1]);
});

Deno.test("a change that the machine has not reported yet is not overwritten", async () => {
  await using site = await startFixture();
  site.machine.config = configOf(BY_HAND);
  await site.desire(PATCH);
  await site.assignSlot();
  await site.waits("ConfigDrift");
  strictEqual(site.machine.applies, 0);
  await site.until((spec) => {
    match(spec.redactedCurrentMachineConfig, /swappiness/);
    doesNotMatch(spec.redactedCurrentMachineConfig, /rack: /);
  });
});

Deno.test("drift while a reboot is prepared gives the slot and the node back", async () => {
  await using site = await startFixture({ effect: "reboots" });
  await site.desire(PATCH);
  await site.assignSlot();
  await site.until(({ disruptionTicket }) => ok(disruptionTicket));
  await site.edit(BY_HAND);
  await site.until(({ returnedSlot, disruptionTicket }) =>
    deepStrictEqual([returnedSlot, disruptionTicket], [1n, ""])
  );
  strictEqual(site.machine.applies, 0);
});

Deno.test("an acknowledgement does not cover a later drift", async () => {
  await using site = await startFixture();
  await site.edit(BY_HAND);
  await site.acknowledge();
  await site.waits("WaitingForRolloutSlot");
  await site.edit(BY_HAND, PATCH);
  await site.waits("ConfigDrift");
  await site.until(({ slotRequest }) => ok(!slotRequest));
  strictEqual(site.machine.applies, 0);
});

Deno.test("planDrift() lets no interrupted change return to the applied configuration unchecked", () => {
  const data = new TextEncoder().encode(configOf());
  const resource = <T extends ResourceType>(type: T, spec: Content<T>["spec"]) =>
    ({ metadata: newMetadata(type, "a"), spec: create(type.schema, spec) }) as Resource<T>;
  const current = resource(ClusterMachineConfigStatus, {
    clusterMachineConfigSha256: createHash("sha256").update(data).digest("hex"),
    applyingSha256: "withdrawn",
    drift: { sha256: "running" },
  });
  const facts = { current, config: resource(ClusterMachineConfig, { data }), slotState: {} };
  const plan = planDrift(resource(ClusterMachine, {}), facts as Parameters<typeof planDrift>[1]);
  strictEqual(plan?.kind === "write" && plan.spec.clusterMachineConfigSha256, "running");
});

Deno.test("a machine gets a new version of a secret, although its value is the same", async () => {
  await using fixture = await startFixture();
  const { machine, harness, until } = fixture;
  for (const version of [1, 3]) {
    const secrets = new Map([["s", { value: "hunter2", version }]]);
    const text = insertSecrets(configOf("nodeLabels: {rack: $(secret:@s)}"), secrets);
    await harness.update(ClusterMachineConfig, "a", { data: new TextEncoder().encode(text) });
    if (version === 1) await fixture.assignSlot();
    await until((spec) => match(spec.redactedCurrentMachineConfig, new RegExp(`s@${version}`)));
    strictEqual(machine.config, text);
  }
});
