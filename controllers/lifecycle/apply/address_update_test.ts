// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, rejects, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { CodedError } from "../../../lib/base/errors.ts";
import { fakeResource, type SpecInit } from "../../../lib/cosi/testing.ts";
import {
  GateState,
  SlotRequest,
  TrialStep,
} from "../../../proto/gen/batuta/controller_state_pb.ts";
import { MachineSlotSchema } from "../../../proto/gen/batuta/rollout_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { MachineStatusSpecSchema } from "../../../proto/gen/talos/resource/runtime_pb.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { parseDocuments } from "../../../talos/config/documents.ts";
import { redactConfig } from "../../../talos/config/redact.ts";
import { hashText } from "../../config/config_hash.ts";
import { isSameConfig } from "../../config/config_text.ts";
import { generateMember, textOf } from "../../config/generate/testing_member.ts";
import { updateAddresses } from "./address_update.ts";
import { apply, type ApplyPort } from "./apply_calls.ts";
import { planClusterMachineConfigStatus } from "./cluster_machine_config_status.ts";

type Facts = Parameters<typeof planClusterMachineConfigStatus>[1];
type Status = SpecInit<typeof ClusterMachineConfigStatus>;

const [ONE, TWO] = [["192.0.2.1"], ["192.0.2.2", "2001:db8::", "2001:1:2:3:4:5:6:7"]];
const PATCH = "machine: {nodeLabels: {rack: a}}";
const OWN_ENTRY = "machine: {network: {extraHostEntries: [{ip: 192.0.2.1, aliases: [nas]}]}}";
const NO_SLOT = {
  slot: undefined,
  others: [],
  joinsEtcd: false,
  clusterLock: undefined,
  machineLock: undefined,
};

/** Without addresses, the worker has no host entries for its control planes. */
function generate(controlPlanes: string[] | undefined, ...patches: string[]): string {
  const version = fakeResource(ClusterConfigVersion, "c", {
    version: "v1.13",
    bootsWithoutServer: true,
  });
  const route = controlPlanes && { version, controlPlanes };
  return textOf(generateMember({ isWorker: true, ...route, texts: [OWN_ENTRY, ...patches] }));
}

const [OLD, NEW, PATCHED] = [generate(ONE), generate(TWO), generate(TWO, PATCH)];

function configOf(text: string) {
  const config = fakeResource(ClusterMachineConfig, "w", { data: new TextEncoder().encode(text) });
  return { ...config, metadata: { ...config.metadata, version: text === NEW ? 2 : 1 } };
}

function createWorker(status: Status = {}, text = OLD) {
  const worker = {
    text,
    applies: 0,
    losesReplies: false,
    current: fakeResource(ClusterMachineConfigStatus, "w", {
      clusterMachineConfigSha256: hashText(text),
      redactedCurrentMachineConfig: redactConfig(text),
      appliedInBoot: "boot",
      ...status,
    }),
  };
  const talos: ApplyPort = {
    readConfiguration: () => Promise.resolve(worker.text),
    tryConfiguration: () => Promise.resolve("atOnce"),
    reboot: () => Promise.reject(new Error("the worker must not reboot")),
    applyConfiguration(_target, data, options) {
      strictEqual(options?.mayReboot, undefined);
      worker.text = new TextDecoder().decode(data);
      worker.applies++;
      return worker.losesReplies
        ? Promise.reject(new CodedError("unavailable", "the reply is lost"))
        : Promise.resolve("atOnce");
    },
  };
  return Object.assign(worker, { talos });
}

/** Reconciles a worker that gets no slot until it is at rest, and returns the code of its wait. */
async function reconcile(
  worker: ReturnType<typeof createWorker>,
  desired = NEW,
  more: Partial<Facts> = {},
): Promise<string | undefined> {
  const [config, { signal }] = [configOf(desired), new AbortController()];
  let waiting: string | undefined;
  for (let round = 0; round < 6; round++) {
    const facts = {
      config,
      current: worker.current,
      controlPlanes: TWO,
      activeSha256: hashText(worker.text),
      unexpectedConfig: worker.text,
      status: undefined,
      installation: undefined,
      removal: undefined,
      boot: "boot",
      isConnected: true,
      stage: Stage.MACHINE_STAGE_RUNNING,
      live: create(MachineStatusSpecSchema, { stage: Stage.MACHINE_STAGE_RUNNING }),
      slotState: NO_SLOT,
      nowMs: 1_000,
      target: { machineId: "w", address: "fdae::2", boot: "boot" },
      readLock: () => Promise.resolve({ lock: undefined }),
      ...more,
    };
    const plan = planClusterMachineConfigStatus(fakeResource(ClusterMachine, "w", {}), facts);
    if (plan.kind === "wait") return plan.reason.code;
    ok(plan.kind === "write");
    const { action } = plan;
    const observed = action?.kind === "addresses"
      ? await updateAddresses(worker.talos, action, facts, signal)
      : action?.kind === "apply" && await apply(worker.talos, action, facts, signal);
    const spec = Object.assign({}, plan.spec, observed);
    worker.current = fakeResource(ClusterMachineConfigStatus, "w", spec);
    waiting = plan.waiting?.code;
  }
  return waiting;
}

function maintenanceOf(spec: SpecInit<typeof ClusterMaintenance>): Partial<Facts> {
  return {
    slotState: {
      ...NO_SLOT,
      holds: { maintenance: fakeResource(ClusterMaintenance, "c", spec).spec },
    },
  };
}

Deno.test("new control plane addresses need no slot, no health gate and no open window", async () => {
  for (const facts of [{}, maintenanceOf({ windows: [{ cron: "0 3 * * *", duration: "1h" }] })]) {
    const worker = createWorker();
    strictEqual(await reconcile(worker, NEW, facts), undefined);
    const { spec } = worker.current;
    deepStrictEqual([worker.text, worker.applies], [NEW, 1]);
    deepStrictEqual([spec.gate, spec.slotRequest], [GateState.NONE, SlotRequest.NONE]);
    strictEqual(spec.redactedCurrentMachineConfig, redactConfig(NEW));
    strictEqual(spec.clusterMachineConfigSha256, hashText(OLD));
  }
});

Deno.test("new addresses pass a patch that waits, and its revert then changes nothing", async () => {
  const refused = {
    lastConfigError: "refused",
    clusterMachineConfigVersion: "1",
  };
  const undone = { ...refused, trial: { step: TrialStep.UNDONE, lengthMs: 60_000 } };
  const cases: [Status, string, Partial<Facts>, string][] = [
    [{}, PATCHED, {}, "WaitingForRolloutSlot"],
    [{}, PATCHED, { riskHold: RolloutReason.PatchHeld("x", true) }, "PatchHeld"],
    [refused, generate(ONE, PATCH), {}, "InvalidConfig"],
    [undone, generate(ONE, PATCH), maintenanceOf({ networkTrial: "1m" }), "InvalidConfig"],
  ];
  for (const [status, desired, facts, code] of cases) {
    const worker = createWorker(status);
    strictEqual(await reconcile(worker, desired, facts), code);
    strictEqual(worker.text, NEW);
    strictEqual(await reconcile(worker), undefined);
    strictEqual(worker.applies, 1);
  }
});

Deno.test("a patch after new addresses is applied once, and further addresses keep its gate", async () => {
  const worker = createWorker();
  await reconcile(worker);
  const slotState = { ...NO_SLOT, slot: create(MachineSlotSchema, { machine: "w", number: 1n }) };
  await reconcile(worker, PATCHED, { slotState });
  deepStrictEqual([worker.text, worker.applies], [PATCHED, 2]);
  const { lastChange } = worker.current.spec;
  await reconcile(worker, generate([], PATCH), { slotState, controlPlanes: [] });
  const { spec } = worker.current;
  deepStrictEqual([worker.text, worker.applies], [generate([], PATCH), 3]);
  deepStrictEqual([spec.gate, spec.drift, spec.lastChange], [
    GateState.PENDING,
    undefined,
    lastChange,
  ]);
  strictEqual(spec.clusterMachineConfigSha256, lastChange?.sha256);
});

Deno.test("a lost reply is no drift, also if the addresses change back", async () => {
  for (const [controlPlanes, applies] of [[TWO, 1], [ONE, 2]] as const) {
    const worker = createWorker();
    worker.losesReplies = true;
    await rejects(reconcile(worker), /the reply is lost/);
    worker.losesReplies = false;
    const text = generate(controlPlanes);
    strictEqual(await reconcile(worker, text, { controlPlanes }), undefined);
    deepStrictEqual([worker.text, worker.applies, worker.current.spec.drift], [
      text,
      applies,
      undefined,
    ]);
  }
});

Deno.test("another tool's change is drift, also its old addresses, but its format is not", async () => {
  const edited = Object.assign(createWorker(), { text: generate(ONE, PATCH) });
  const driftHold = RolloutReason.MachineLocked();
  await reconcile(edited, NEW, { unexpectedConfig: undefined, driftHold });
  ok(edited.current.spec.drift && edited.applies === 0);

  const reverted = createWorker();
  await reconcile(reverted);
  reverted.text = OLD;
  strictEqual(await reconcile(reverted), "WaitingForRolloutSlot");
  ok(reverted.current.spec.drift && reverted.applies === 1);

  const text = parseDocuments(OLD).map(({ value }) => JSON.stringify(value)).join("\n---\n");
  const reformatted = Object.assign(createWorker(), { text });
  strictEqual(await reconcile(reformatted), undefined);
  ok(isSameConfig(reformatted.text, NEW));
});

Deno.test("a pause, a lock and a restore check hold new addresses back", async () => {
  const { ClusterLocked, ClusterPaused, MachineLocked, WaitingForRestoreCheck } = RolloutReason;
  const cases: [Partial<Facts>, string][] = [
    [maintenanceOf({ pause: {} }), ClusterPaused.code],
    [{ slotState: { ...NO_SLOT, clusterLock: ClusterLocked() } }, ClusterLocked.code],
    [{ slotState: { ...NO_SLOT, machineLock: MachineLocked() } }, MachineLocked.code],
    [
      { slotState: { ...NO_SLOT, restoreHold: WaitingForRestoreCheck() } },
      WaitingForRestoreCheck.code,
    ],
  ];
  for (const [facts, code] of cases) {
    const worker = createWorker();
    deepStrictEqual([await reconcile(worker, NEW, facts), worker.applies], [code, 0]);
  }
});

Deno.test("new addresses wait for the end of try mode, a reboot and an upgrade", async () => {
  const gate = GateState.PENDING;
  const cases: [Status, Partial<Facts>][] = [
    [{ gate, trial: { step: TrialStep.SENT, since: {}, lengthMs: 60_000 } }, {}],
    [{ gate, preRebootBootId: "boot" }, {}],
    [{}, { stage: Stage.MACHINE_STAGE_UPGRADING }],
  ];
  for (const [status, facts] of cases) {
    const worker = createWorker(status);
    await reconcile(worker, NEW, facts);
    strictEqual(worker.applies, 0);
  }
});

Deno.test("the first host entries and their removal wait for a slot", async () => {
  for (const [from, to] of [[generate(undefined), NEW], [NEW, generate(undefined)]]) {
    const worker = createWorker({}, from);
    deepStrictEqual([await reconcile(worker, to), worker.applies], ["WaitingForRolloutSlot", 0]);
  }
});

Deno.test("addresses that 0.5.0 has held behind a patch wait until that patch is gone", async () => {
  const worker = createWorker();
  await reconcile(worker, PATCHED, { hasLegacyAddresses: true });
  strictEqual(worker.applies, 0);
  await reconcile(worker, NEW, { hasLegacyAddresses: true });
  strictEqual(worker.text, NEW);
});
