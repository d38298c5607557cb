// SPDX-License-Identifier: AGPL-3.0-or-later

import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { MachineSlotSchema } from "../../../proto/gen/batuta/rollout_pb.ts";
import {
  ConfigVerificationSpec_Phase as Phase,
  Probe_Result as Result,
} from "../../../proto/gen/batuta/verification_pb.ts";
import { MachineStatusSpecSchema } from "../../../proto/gen/talos/resource/runtime_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import {
  ClusterCanaries,
  ConfigVerification,
} from "../../../resources/config/config_verification.ts";
import { LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { redactedText } from "../../config/config_text.ts";
import { planCanaries } from "./cluster_canaries.ts";
import { changedPeersOf, keyOf, openChanges } from "../../safety/probes/deferred.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { Rank, type VerificationFacts } from "./verification_facts.ts";
import { planVerification } from "./verification_plan.ts";

const BASE =
  'version: v1alpha1\nmachine: {type: worker}\ncluster: {controlPlane: {endpoint: "https://a.example"}}\n';
const withDocument = (fields: string) => `${BASE}---\n{apiVersion: v1alpha1, kind: ${fields}}\n`;
const MIRROR = withDocument(
  'RegistryMirrorConfig, name: a.example, endpoints: [{url: "http://b"}]',
);
const MODULE = withDocument("KernelModuleConfig, name: a, parameters: [b=1]");

/** One machine that holds a slot, is the canary of all its changes, and has these probe results. */
function startMachine(more: Partial<VerificationFacts> & { isQueued?: boolean } = {}) {
  let current: VerificationFacts["current"];
  const actions: string[] = [];
  /** Plans until nothing changes, and returns the stored spec. */
  const settle = (
    running: string,
    desired: string,
    results: { baseline?: Result; result?: Result } = {},
  ) => {
    const bytes = (text: string) => new TextEncoder().encode(text);
    for (let round = 0; round < 8; round++) {
      const changes = current?.spec.changes.map(keyOf) ?? [];
      const isInGate = running !== BASE || (current?.spec.phase ?? 0) >= Phase.VERIFYING;
      const plan = planVerification(fakeResource(ClusterMachine, "m", {}), {
        config: fakeResource(ClusterMachineConfig, "m", { data: bytes(desired) }),
        applied: fakeResource(ClusterMachineConfigStatus, "m", {
          clusterMachineConfigSha256: createHash("sha256").update(running).digest("hex"),
          redactedCurrentMachineConfig: redactedText(bytes(running)),
          gate: isInGate && !more.isQueued ? GateState.PENDING : GateState.NONE,
        }),
        current,
        canaries: fakeResource(ClusterCanaries, "c", { canaries: [{ machine: "m", changes }] }),
        maintenance: undefined,
        slotState: {
          slot: more.isQueued ? undefined : create(MachineSlotSchema),
          others: [],
          joinsEtcd: false,
          clusterLock: undefined,
          machineLock: undefined,
        },
        live: create(MachineStatusSpecSchema),
        boot: "boot-1",
        talosVersion: "v1.14.0",
        hasCanaryReboots: true,
        isDispensable: true,
        verdict: { isPassed: true, reason: "" },
        nowMs: 0,
        ...more,
      });
      if (plan.kind !== "write") return current = undefined;
      const { action } = plan;
      if (action !== undefined) actions.push(action.kind);
      const probes = action === undefined || action.kind === "cleanUp"
        ? plan.spec.probes ?? []
        : action.kind === "list"
        ? [...action.probes, ...action.kinds.map((kind) => ({ kind, baseline: action.baseline }))]
        : action.probes.map((probe) => ({
          ...probe,
          [action.kind === "overlap" ? "result" : action.kind]: {
            overlap: Result.PASSED,
            baseline: Result.PASSED,
            result: Result.PASSED,
            early: Result.PASSED,
            watch: Result.PASSED,
            ...results,
          }[action.kind],
        }));
      current = fakeResource(ConfigVerification, "m", {
        ...create(ConfigVerification.schema, plan.spec),
        probes: create(ConfigVerification.schema, { probes }).probes,
        ...action?.kind === "cleanUp" && { hasObjects: false },
      });
    }
    return current?.spec;
  };
  return { settle, actions };
}

Deno.test("every change is tested with pods, unless it is inert", () => {
  const kindsOf = (fields: string) =>
    startMachine().settle(BASE, withDocument(fields))?.probes.map(({ kind }) => kind);
  deepStrictEqual(kindsOf("SysctlConfig, params: {a: b}"), ["container", "network"]);
  deepStrictEqual(kindsOf("KubeNodeConfig, labels: {a: b}"), undefined);
});

Deno.test("after the canary, only the first worker of a set is probed", () => {
  const passed = startMachine().settle(BASE, MIRROR)?.changes.map(keyOf) ?? [];
  const canaries = fakeResource(ClusterCanaries, "c", { passed });
  const counts = [true, false].map((isFirstOfSet) =>
    startMachine({ canaries, isFirstOfSet }).settle(BASE, MIRROR)?.probes.length
  );
  deepStrictEqual(counts, [3, 0]);
});

Deno.test("a later worker tests its pod network against changed machines", () => {
  const passed = startMachine().settle(BASE, MIRROR)?.changes.map(keyOf) ?? [];
  const canaries = fakeResource(ClusterCanaries, "c", { passed });
  const { probes = [] } = startMachine({ canaries, changedPeers: ["a"] }).settle(BASE, MIRROR) ??
    {};
  deepStrictEqual(probes.map(({ kind }) => kind), ["network"]);
  const slotOf = (place: number) =>
    create(MachineSlotSchema, { machine: `m${place}`, number: BigInt(place) });
  const peersAt = (place: number) =>
    changedPeersOf(`m${place}`, {
      slots: [slotOf(place)],
      changed: Array.from({ length: place - 1 }, (_, at) => slotOf(at + 1)),
    }).join();
  deepStrictEqual([1, 2, 3, 5, 8, 9].map(peersAt), ["", "m1", "m1,m2", "", "m1,m7", ""]);
});

Deno.test("an image waits for a canary, except in a Kubernetes upgrade", () => {
  const canaries = fakeResource(ClusterCanaries, "c", {});
  const phases = [false, true].map((isKubernetesUpgrading) =>
    startMachine({ canaries, isKubernetesUpgrading }).settle(
      BASE,
      withDocument("KubeletConfig, image: a:v1.35.0"),
    )?.phase
  );
  deepStrictEqual(phases, [Phase.WAITING_FOR_CANARY, Phase.VERIFYING]);
});

Deno.test("a canary that breaks after it has passed holds the other machines", () => {
  const more: { -readonly [K in keyof VerificationFacts]?: VerificationFacts[K] } = {};
  const { settle, actions } = startMachine(more);
  const changes = settle(BASE, MIRROR)?.changes.map(keyOf) ?? [];
  settle(MIRROR, MIRROR);
  more.canaries = fakeResource(ClusterCanaries, "c", { watched: ["m"] });
  deepStrictEqual([settle(MIRROR, MIRROR)?.regression, actions.at(-1)], ["", "watch"]);
  more.regression = { text: "disk pressure", isSettled: false };
  const { regression = "" } = settle(MIRROR, MIRROR) ?? {};
  const canaries = fakeResource(ClusterCanaries, "c", {
    passed: changes,
    failed: [{ machine: "first", changes, regression }],
  });
  const { phase, reason } = startMachine({ canaries }).settle(BASE, MIRROR) ?? {};
  deepStrictEqual([phase, reason], [Phase.WAITING_FOR_CANARY, "disk pressure"]);
});

Deno.test("the probe pods are deleted before the record is", () => {
  const more: { applied?: undefined } = {};
  const { settle, actions } = startMachine(more);
  settle(BASE, MIRROR);
  more.applied = undefined;
  deepStrictEqual([settle(BASE, BASE), actions.at(-1)], [undefined, "cleanUp"]);
});

Deno.test("only a probe that passed before the change can stop the rollout", () => {
  for (
    const [baseline, expected] of [[Result.PASSED, Phase.VERIFYING], [
      Result.FAILED,
      Phase.PASSED,
    ]] as const
  ) {
    const { settle } = startMachine();
    strictEqual(settle(BASE, MIRROR, { baseline })?.phase, Phase.VERIFYING);
    strictEqual(settle(MIRROR, MIRROR, { result: Result.FAILED })?.phase, expected);
  }
});

Deno.test("a revert takes no new baseline, and must repair the probe", () => {
  const { settle, actions } = startMachine();
  settle(BASE, MIRROR, { baseline: Result.PASSED });
  settle(MIRROR, MIRROR, { result: Result.FAILED });
  actions.length = 0;
  const spec = settle(MIRROR, BASE);
  deepStrictEqual([spec?.phase, spec && openChanges(spec), actions], [Phase.VERIFYING, [], []]);
  strictEqual(settle(BASE, BASE, { result: Result.FAILED })?.phase, Phase.VERIFYING);
  strictEqual(settle(BASE, BASE, { result: Result.PASSED })?.phase, Phase.PASSED);
});

Deno.test("a machine waits for another canary, unless it is broken", () => {
  const canaries = fakeResource(ClusterCanaries, "c", {});
  strictEqual(startMachine({ canaries }).settle(BASE, MIRROR)?.phase, Phase.WAITING_FOR_CANARY);
  const broken = startMachine({ canaries, needsFix: true });
  strictEqual(broken.settle(BASE, MIRROR)?.phase, Phase.VERIFYING);
  deepStrictEqual(broken.actions, ["list"]);
});

Deno.test("a machine that cannot get the change is no canary", () => {
  const slotState = {
    slot: undefined,
    others: [],
    joinsEtcd: false,
    clusterLock: undefined,
    machineLock: undefined,
  };
  const ranks = [{}, { isRefused: true }, { live: undefined }]
    .map((facts) => startMachine({ slotState, ...facts }).settle(BASE, MIRROR)?.canaryRank !== 0);
  deepStrictEqual(ranks, [true, false, false]);
});

Deno.test("a canary passes only in a later boot, and is rebooted only if that is allowed", () => {
  const more = { boot: "boot-1" };
  const { settle } = startMachine(more);
  strictEqual(settle(BASE, MODULE)?.reboots, true);
  strictEqual(settle(MODULE, MODULE)?.phase, Phase.VERIFYING);
  more.boot = "boot-2";
  strictEqual(settle(MODULE, MODULE)?.phase, Phase.PASSED);
  for (const facts of [{ hasCanaryReboots: false }, { isDispensable: false }]) {
    const spec = startMachine(facts).settle(BASE, MODULE);
    deepStrictEqual([spec?.phase, spec?.reboots], [Phase.VERIFYING, false]);
  }
});

Deno.test("a broken canary reboots with its undo, also after an edit and in a later slot", () => {
  for (const isDispensable of [true, false]) {
    const more = { isQueued: false };
    const { settle } = startMachine(more);
    settle(BASE, MODULE);
    Object.assign(more, { boot: "boot-2", needsFix: true, canaries: undefined });
    for (const desired of [BASE, MIRROR]) settle(MODULE, desired);
    more.isQueued = true;
    settle(MODULE, MIRROR);
    Object.assign(more, { isQueued: false, isDispensable });
    const { reboots, bootToEnd } = settle(MODULE, MIRROR) ?? {};
    deepStrictEqual([reboots, bootToEnd], isDispensable ? [true, "boot-2"] : [false, ""]);
  }
});

Deno.test("a canary need not reboot for a change that was reverted before it was sent", () => {
  const { settle } = startMachine();
  strictEqual(settle(BASE, MODULE)?.reboots, true);
  strictEqual(settle(BASE, BASE)?.phase, Phase.PASSED);
});

Deno.test("each change has one canary, which only a passed reboot and passed probes release", () => {
  const change = { id: "a", before: "1", after: "2", needsReboot: true };
  type Spec = Parameters<typeof fakeResource<typeof ConfigVerification>>[2];
  const plan = (first: Spec, granted: string[]) => {
    const labels = { [LABEL_CONTROL_PLANE_ROLE]: "" };
    const result = planCanaries({
      members: [],
      acceptance: { cluster: "one", acknowledged: [] },
      hasReadyNode: true,
      isApiDown: false,
      skipped: [],
      cniFailure: undefined,
      verifications: [
        fakeResource(ConfigVerification, "c", {
          ...create(ConfigVerification.schema, first),
          changes: create(ConfigVerification.schema, { changes: [change] }).changes,
        }, { labels }),
        fakeResource(ConfigVerification, "w", {
          changes: [change],
          canaryRank: Rank.BestWithoutSlot,
        }),
      ],
      current: fakeResource(ClusterCanaries, "one", {
        canaries: granted.map((machine) => ({ machine, changes: [keyOf(change)] })),
      }),
      nowMs: 60_000,
    });
    ok(result.kind === "write");
    return `${result.spec.canaries?.map(({ machine }) => machine)}|${result.spec.passed?.length}`;
  };
  const passed = { phase: Phase.PASSED, bootToEnd: "boot-1" };
  strictEqual(plan({ canaryRank: 15 }, []), "w|0");
  strictEqual(plan({ canaryRank: 15 }, ["c"]), "w|0");
  strictEqual(plan({ canaryRank: Rank.HoldsSlot }, ["c"]), "c|0");
  strictEqual(plan({ canaryRank: 0 }, ["c"]), "w|0");
  strictEqual(plan(passed, ["c"]), "|1");
  strictEqual(plan(passed, []), "w|0");
  strictEqual(plan({ phase: Phase.PASSED }, ["c"]), "w|0");
  const probes = [{ baseline: Result.UNKNOWN, result: Result.FAILED }];
  strictEqual(plan({ ...passed, probes }, ["c"]), "w|0");
  const failedBefore = (kind: string) => [{ kind, baseline: Result.FAILED }];
  strictEqual(plan({ ...passed, probes: failedBefore("container") }, ["c"]), "w|0");
  strictEqual(plan({ ...passed, probes: failedBefore("pull") }, ["c"]), "|1");
});

Deno.test("a machine that does not get healthy tries a container, if its kubelet works", () => {
  const actionsOf = (isOverdue: boolean, hasKubelet: boolean): string[] => {
    const verdict = { isPassed: false, reason: "the node is not ready", isOverdue };
    const { settle, actions } = startMachine({ verdict, hasKubelet });
    settle(BASE, MIRROR);
    settle(MIRROR, MIRROR);
    return [...new Set(actions)].slice(2);
  };
  deepStrictEqual([actionsOf(true, true), actionsOf(true, false), actionsOf(false, true)], [
    ["early"],
    [],
    [],
  ]);
});

Deno.test("a machine waits with the risk of its untested change, but not for a rollback", () => {
  const { changeId = "" } = startMachine().settle(BASE, MIRROR) ?? {};
  const canaries = fakeResource(ClusterCanaries, "c", { untested: [{ changeId, hold: "denied" }] });
  const holds = [
    startMachine({ canaries }).settle(BASE, MIRROR),
    startMachine({ canaries }).settle(BASE, MIRROR.replace("http://b", "http://c")),
    startMachine({ canaries, isRollback: true }).settle(BASE, MIRROR),
  ].map((spec) => spec?.untestedHold);
  deepStrictEqual(holds, ["denied", "", ""]);
});

Deno.test("a canary that keeps its WireGuard key across a reboot is tested once it is back", () => {
  const phaseAt = (nowMs: number, isRebootUnsent = false) => {
    const facts: Partial<VerificationFacts> = {};
    const { settle } = startMachine(facts);
    settle(BASE, MIRROR);
    const { metadata, spec } = fakeResource(ClusterMachineConfigStatus, "m", {
      clusterMachineConfigSha256: createHash("sha256").update(MIRROR).digest("hex"),
      redactedCurrentMachineConfig: redactedText(new TextEncoder().encode(MIRROR)),
      gate: GateState.PENDING,
      preRebootBootId: "boot-1",
      isRebootUnsent,
    });
    Object.assign(facts, {
      applied: { metadata: { ...metadata, updated: timestampFromMs(0) }, spec },
      live: create(MachineStatusSpecSchema, {
        stage: Stage.MACHINE_STAGE_RUNNING,
        status: { ready: true },
      }),
      nowMs,
    });
    return settle(MIRROR, MIRROR)?.phase;
  };
  strictEqual(phaseAt(10_000), Phase.VERIFYING);
  strictEqual(phaseAt(600_000, true), Phase.VERIFYING);
  strictEqual(phaseAt(600_000), Phase.PASSED);
});

Deno.test("a worker is a worse canary out of service or before the bootstrap, but still one", () => {
  const locks = { clusterLock: undefined, machineLock: undefined };
  const rankOf = (isOutOfService: boolean, awaitsBootstrap = false): number => {
    const slotState = { ...locks, slot: undefined, joinsEtcd: false, others: [], isOutOfService };
    return startMachine({ slotState, awaitsBootstrap }).settle(BASE, MIRROR)?.canaryRank ?? 0;
  };
  for (const rank of [rankOf(true), rankOf(false, true)]) {
    ok(rank < rankOf(false) && rank >= Rank.MayChangeNow);
  }
});

Deno.test("probes from within a stabilization period count only if that period passes", () => {
  const runWith = (...later: VerificationFacts["verdict"][]) => {
    const more: { verdict?: VerificationFacts["verdict"] } = {};
    const { settle, actions } = startMachine(more);
    settle(BASE, MIRROR);
    actions.length = 0;
    const specs = [{ isPassed: false, reason: "a", probePeriod: "1" }, ...later].map((verdict) => {
      more.verdict = verdict;
      return settle(MIRROR, MIRROR);
    });
    return [actions.join(), specs.at(-1)?.phase, specs.at(-1)?.probeAttempt];
  };
  const passed = { isPassed: true, reason: "", probePeriod: "1" };
  const repeated = ["overlap,result", Phase.PASSED, 1];
  deepStrictEqual(runWith(), ["overlap", Phase.VERIFYING, 0]);
  deepStrictEqual(runWith(passed), ["overlap", Phase.PASSED, 0]);
  deepStrictEqual(runWith({ ...passed, probePeriod: "2" }), repeated);
  deepStrictEqual(runWith({ isPassed: false, reason: "no heartbeat" }, passed), repeated);
});

Deno.test("a probe that failed as the kubelet restarted has no result until it runs again", () => {
  const resultsAfter = (mayBeRestarting: boolean): unknown[] => {
    const more = {};
    const { settle } = startMachine(more);
    settle(BASE, MIRROR);
    settle(MIRROR, MIRROR, { result: Result.FAILED });
    Object.assign(more, { verdict: { isPassed: false, reason: "a" }, mayBeRestarting });
    const spec = settle(MIRROR, MIRROR);
    return [spec?.phase, ...new Set(spec?.probes.map(({ result }) => result))];
  };
  deepStrictEqual(resultsAfter(true), [Phase.VERIFYING, Result.PENDING]);
  deepStrictEqual(resultsAfter(false), [Phase.VERIFYING, Result.FAILED]);
});
